# SPDX-License-Identifier: Apache-2.0
#
# Chooses the build directory, the flags and the libraries of a flavour.

comma := ,
dash_san := $(subst $(comma),-,$(SAN))
compiler := $(or $(QUORUMFS_CROSS),$(filter-out gcc,$(notdir $(CC))))
ifdef FUZZ
BUILD := build/fuzz
else ifdef COVERAGE
BUILD := build/coverage
else ifdef PLANTS
BUILD := build/plants
else ifdef SAN_UNIT
BUILD := build/san-unit
else ifdef PGO
$(if $(compiler)$(SAN),$(error PGO=$(PGO): needs gcc for this machine; leave out CC, ARCH and SAN))
BUILD := build/$(if $(filter training,$(PGO)),pgo-training,pgo)
else
BUILD := build/$(or $(subst $() ,-,$(strip $(compiler) $(addprefix san-,$(dash_san)))),release)
endif

# ---- Flags ----

# Third-party headers are system headers, so that their warnings are suppressed.
packages = $(subst -I,-isystem ,$(shell $(PKG_CONFIG) $(1) 2>/dev/null))
ifdef ROCKSDB
rocksdb := $(or $(firstword $(wildcard $(ROCKSDB)/lib*/pkgconfig/rocksdb.pc $(ROCKSDB)/lib/*/pkgconfig/rocksdb.pc)),\
	$(error ROCKSDB=$(ROCKSDB): it has no lib/pkgconfig/rocksdb.pc; name the PREFIX that RocksDB was installed to))
# RocksDB depends on whichever libraries its build found, and its rocksdb.pc may not list them.
LIBS_rocksdb := $(call packages,--libs-only-L $(rocksdb)) -l:librocksdb.a -l:libstdc++.so.6 -lm \
	$(filter /%,$(foreach each,snappy z bz2 lz4 zstd uring,$(shell $(CC) -print-file-name=lib$(each).so)))
else
rocksdb := rocksdb
LIBS_rocksdb := $(call packages,--libs rocksdb)
endif
PKG_CFLAGS := $(call packages,--cflags fuse3 libuv libprotobuf-c $(rocksdb) openssl jansson libsasl2 krb5)
CPPFLAGS_ALL := -I. -isystem $(BUILD)/gen -D_GNU_SOURCE $(PKG_CFLAGS)
WARNINGS := -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion -Wcast-qual \
	-Wstrict-prototypes -Wmissing-prototypes -Wundef -Wvla -Wswitch-enum -Wformat=2 \
	-Wimplicit-fallthrough -Wwrite-strings -Wno-format-zero-length
ifneq ($(findstring clang,$(CC)),)
# GNU11 has typeof, but clang's -Wpedantic calls it an extension.
WARNINGS += -Wno-language-extension-token
endif
ifdef SAN
# Instrumentation makes gcc report false null dereferences; the release build keeps this warning.
# `make check` builds for one short run, so compile time counts more there than the speed of the code.
HARDENING := $(if $(SAN_UNIT),-O0 -g1,-O1) -fno-omit-frame-pointer -fsanitize=$(SAN) -fno-sanitize-recover=all
LINKING := -fsanitize=$(SAN)
else
WARNINGS += -Wnull-dereference -Werror
HARDENING := -O2 -fstack-protector-strong -D_FORTIFY_SOURCE=2
LINKING := -Wl,-z,relro,-z,now
endif
ifeq ($(BUILD),build/pgo-training)
HARDENING += -fprofile-generate
LINKING += -fprofile-generate
else ifeq ($(BUILD),build/pgo)
# Code that the load does not reach is optimised as usual. Threads race on the counters, hence the correction.
HARDENING += -fprofile-use -fprofile-partial-training -fprofile-correction -Wno-missing-profile
LINKING += -fno-lto
endif
ifdef FUZZ
HARDENING += -fsanitize=fuzzer-no-link
endif
# With %c the counters are in a mapped file, so they survive the kill -9 with which many tests end a program.
ifdef COVERAGE
LINKING += -fprofile-instr-generate=$(abspath $(BUILD))/counts/%m%c.profraw
HARDENING := -O1 $(lastword $(LINKING)) -fcoverage-mapping -mllvm -runtime-counter-relocation
endif
# Deliberate bugs for the simulator to find (common/base/plant.h). No other build contains them.
ifdef PLANTS
HARDENING += -DQUORUMFS_PLANTS
endif
# For `make release`, whose programs must not depend on the directory of the build. The shell fills in the directory, so that
# the flags stay the same in the copy of the sources that packaging/deb.sh makes.
ifdef REPRODUCIBLE
HARDENING += -ffile-prefix-map="$$PWD"=.
endif
C_FLAGS := -std=gnu11 -g -fPIE -pthread $(HARDENING) $(strip $(TARGET_FLAGS) $(CPPFLAGS_ALL))
LD_FLAGS := -pie -pthread -Wl,--as-needed $(strip $(TARGET_FLAGS) $(LINKING))

LIBS_common := $(call packages,--libs libprotobuf-c libxxhash)
LIBS_server := $(LIBS_rocksdb) $(call packages,--libs libuv openssl jansson libsasl2 krb5 libmicrohttpd zlib)
# A replica's threads free each other's memory, which causes lock contention in glibc's malloc.
# Sanitizers bring their own malloc.
LIB_malloc := $(if $(SAN),,$(call packages,--libs libtcmalloc_minimal))
LIBS_fs := $(call packages,--libs libuv jansson openssl)
LIBS_ctl := -lzookeeper_mt $(call packages,--libs snappy zlib)
LIBS_fuse := $(call packages,--libs fuse3)
