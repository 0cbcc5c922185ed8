# SPDX-License-Identifier: Apache-2.0
#
# Files are found by wildcard: a new .c file in a source folder, a new test or a new man page needs no line
# here. Each flavour (compiler, sanitizer) has its own build folder.
#
#   make V=1 ...                    shows the commands
#   make SAN=address,undefined ...  builds and tests with sanitizers
#   make CC=clang ...               builds and tests with clang
#   make ARCH=arm64 deb             builds for arm64; `unit` runs its tests under qemu-user
#   make PGO=1 ...                  optimises quorumd as a whole, with the profile of a short load
#   make ROCKSDB=PREFIX ...         links the static RocksDB that is installed in PREFIX

# ARCH counts only on the command line: other tools export ARCH with different architecture names.
ifeq ($(origin ARCH),command line)
export QUORUMFS_CROSS := $(filter-out $(shell dpkg --print-architecture),$(ARCH))
endif
PKG_CONFIG := pkg-config
ifneq ($(QUORUMFS_CROSS),)
processor_arm64 := aarch64
processor_amd64 := x86_64
processor := $(or $(processor_$(QUORUMFS_CROSS)),$(error ARCH=$(QUORUMFS_CROSS): must be arm64 or amd64))
override CC := $(processor)-linux-gnu-gcc
# packaging/deps.sh unpacks the libraries of that architecture there.
export QUORUMFS_SYSROOT := /usr/local/lib/quorumfs-cross/$(QUORUMFS_CROSS)
export QUORUMFS_EMULATOR := qemu-$(processor) -L $(QUORUMFS_SYSROOT)
TARGET_FLAGS := --sysroot=$(QUORUMFS_SYSROOT)
override PKG_CONFIG := PKG_CONFIG_SYSROOT_DIR=$(QUORUMFS_SYSROOT) \
	PKG_CONFIG_LIBDIR=$(QUORUMFS_SYSROOT)/usr/lib/$(processor)-linux-gnu/pkgconfig pkg-config
else ifeq ($(origin CC),default)
CC := gcc
endif
SAN ?=
PREFIX ?= /usr/local
DESTDIR ?=
PORT ?= 2181
RUN ?= run
SEEDS ?= $(if $(SAN),150,400)
FIRST ?= 1
TEETH ?= 2000
FUZZ_SECONDS ?= 10
JOBS ?= $(shell nproc)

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
# Deliberate bugs for the simulator to find (common/plant.h). No other build contains them.
ifdef PLANTS
HARDENING += -DQUORUMFS_PLANTS
endif
# For `make release`, whose programs must not depend on the folder of the build. The shell fills in the folder, so that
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

# ---- Sources ----

in_folders = $(wildcard $(addsuffix /*.c,$(1)))
objects = $(patsubst %.c,$(BUILD)/obj/%.o,$(1))

SOURCES_common := $(call in_folders,common)
SOURCES_net := $(call in_folders,common/net)
SOURCES_server := $(filter-out server/host/main.c,$(call in_folders,server server/* server/*/*))
SOURCES_fsclient := $(call in_folders,fs/client)
SOURCES_mount := $(filter-out fs/mount/main.c,$(call in_folders,fs/mount fs/mount/*))
SOURCES_ctl := $(filter-out fs/ctl/main.c,$(call in_folders,fs/ctl fs/ctl/* fs/migrate fs/zookeeper))
# Stand-ins replace functions of the programs, so they are linked only into the tests that need them.
SOURCES_standin := tests/lib/mount_fixture.c tests/lib/locks.c
SOURCES_testlib := $(filter-out $(SOURCES_standin),$(call in_folders,tests/lib))
SOURCES_sim := $(filter-out tests/sim/test_% tests/sim/sim_main.c tests/sim/sim_teeth.c,\
	$(call in_folders,tests/sim tests/model))
# Each of these files is a program.
SOURCES_tests := $(sort $(shell find tests/unit tests/raft -name 'test_*.c'))
SOURCES_simtests := $(wildcard tests/sim/test_*.c)
SOURCES_tools := $(call in_folders,tests/cluster tests/mount tests/bench)
# Programs that use third-party clients link only those libraries, none of ours.
SOURCES_clients := $(call in_folders,tests/clients)
SOURCES_fuzz := $(wildcard tests/fuzz/fuzz_*.c)

MAINS := $(wildcard server/host/main.c fs/mount/main.c fs/ctl/main.c tests/sim/sim_main.c)
PROGRAMS := $(if $(filter server/host/main.c,$(MAINS)),$(BUILD)/bin/quorumd) \
	$(if $(filter fs/mount/main.c,$(MAINS)),$(BUILD)/bin/quorumfs) \
	$(if $(filter fs/ctl/main.c,$(MAINS)),$(BUILD)/bin/quorumctl)
SIM := $(if $(filter tests/sim/sim_main.c,$(MAINS)),$(BUILD)/tests/sim/sim)
TESTS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_tests))
SIMTESTS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_simtests))
TOOLS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_tools))
CLIENTS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_clients))
FUZZERS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_fuzz))
TRIES := $(patsubst tests/fuzz/fuzz_%.c,$(BUILD)/tests/fuzz/try_%,$(SOURCES_fuzz))

WIRE := $(BUILD)/gen/common/wire.pb-c
LIB_common := $(BUILD)/libcommon.a
LIB_net := $(BUILD)/libnet.a
LIB_server := $(BUILD)/libserver.a
LIB_tree := $(BUILD)/libtree.a
LIB_fsclient := $(BUILD)/libfsclient.a
LIB_mount := $(BUILD)/libmount.a
LIB_ctl := $(BUILD)/libctl.a
LIB_testlib := $(BUILD)/libtestlib.a
LIB_sim := $(BUILD)/libsim.a
# For tests: everything but the main functions.
LIBS_all := $(LIB_testlib) $(LIB_server) $(LIB_mount) $(LIB_ctl) $(LIB_fsclient) \
	$(LIB_net) $(LIB_common)

# Scripts find the programs through these variables.
export QUORUMFS_BIN := $(abspath $(BUILD)/bin)
export QUORUMFS_TESTS := $(abspath $(BUILD)/tests)
export QUORUMFS_SAN := $(SAN)
export BUILD CC PORT RUN SEEDS FIRST

ifdef V
say =
else
say = @printf '  %-5s %s\n' '$(1)' '$(2)';
MAKEFLAGS += --no-print-directory
endif
# Use all processors unless the user gave a job count.
parallel = $(MAKE) $(if $(findstring -j,$(MAKEFLAGS)),,-j$(JOBS))

.DELETE_ON_ERROR:
.SECONDARY:
.SUFFIXES:
.PHONY: all everything unit-programs objects fuzzers deps up down check unit sim sim-teeth \
	mount-tests cluster-tests mixed-tests soak soak-faults soak-promises coverage format tidy analyze bench fuzz install uninstall deb image \
	release compat-folder help clean libraries test-libraries FORCE

all: $(PROGRAMS) ## build quorumd, quorumfs and quorumctl

everything: $(PROGRAMS) $(TESTS) $(TRIES) $(SIMTESTS) $(TOOLS) $(CLIENTS) $(SIM)

unit-programs: $(TESTS)

deps:
	@packaging/deps.sh build

help: ## show this list
	@sed -n 's/^\([a-z-]*\):.* ## \(.*\)/  make \1\t\2/p' Makefile | expand -t 24
	@echo
	@sed -n 's/^#   make/  make/p' Makefile

# ---- Run ----

up: deps ## start three replicas and two mounts (PORT=2181 RUN=run)
	@$(parallel) all
	@packaging/demo/up.sh

down: ## stop what `make up` started
	@packaging/demo/down.sh

# ---- Test ----

# run_tests(targets, kinds, level): installs the dependencies of that level (default: test), builds the targets, and runs
# the tests of these kinds (default: all).
define run_tests
	@packaging/deps.sh $(or $(3),test)
	@$(parallel) $(1) || { echo "0 passed, 1 failed"; exit 1; }
	@tests/run.sh $(2)
endef

# The unit tests run a second time under sanitizers, unless this build has sanitizers or needs an emulator.
ifeq ($(SAN)$(QUORUMFS_CROSS),)
check: export QUORUMFS_SAN_UNIT := build/san-unit
check: also_sanitized = && $(parallel) SAN=address,undefined SAN_UNIT=1 PGO= unit-programs
endif
check: ## build and run all tests; the last line is `N passed, N failed`
	$(call run_tests,everything $(also_sanitized))

unit: ## run the unit tests and the tests of the Raft core; needs no root
	$(call run_tests,unit-programs,unit raft,unit)

cluster-tests: ## run the tests that start replicas
	$(call run_tests,all $(TOOLS) $(CLIENTS),cluster)

# For tests/debian13.sh and tests/arm64.sh, which name the other build in OTHER_QUORUMD.
mixed-tests:
	$(call run_tests,all $(BUILD)/tests/cluster/free_ports,mixed)

# These variables make a stage test less or something else, so its result names them.
soak: export SOAK_SETTINGS := $(strip $(foreach name,ONLY SECONDS SEED SUBJECTS SAN PGO,$(if $($(name)),$(name)=$($(name)))))
soak: ## run the slow tests that have not passed on this commit yet (or STAGES='name ...')
	@packaging/deps.sh soak
	@tests/soak.sh $(STAGES)

soak-faults: ## inject random faults into real replicas (SECONDS=300, SEED=n)
	@packaging/deps.sh test
	@$(parallel) everything
	@tests/cluster/soak.sh $(or $(SECONDS),300) $(SEED)

soak-promises: export PROMISE_SECONDS := $(or $(SECONDS),1800)
soak-promises: ## check the README's promises on real mounts (SECONDS=1800, SEED=n)
	$(call run_tests,all $(BUILD)/tests/cluster/free_ports,promises)

coverage: ## run the tests, and show the lines of the programs that none reaches
	@packaging/deps.sh soak
	@$(parallel) CC=clang COVERAGE=1 everything
	@tests/coverage.sh

mount-tests: ## run the tests that mount the tree
	$(call run_tests,all $(TOOLS) $(CLIENTS),mount)

sim: ## run the simulator (SEEDS=400 FIRST=1, or one SEED=n)
	@packaging/deps.sh test
	@$(parallel) $(BUILD)/tests/sim/sim
ifdef SEED
	$(BUILD)/tests/sim/sim --seed $(SEED)
else
	$(BUILD)/tests/sim/sim $(SEEDS) $(FIRST)
endif

sim-teeth: ## plant bugs (or PLANT=name): the simulator must find each within TEETH=2000 seeds
	@packaging/deps.sh test
	@$(parallel) PLANTS=1 build/plants/tests/sim/sim_teeth
	build/plants/tests/sim/sim_teeth $(TEETH) $(FIRST) $(PLANT)

tidy: ## check format, layers, sizes, symbols, banned functions, scripts, lint, analyzer
	@packaging/deps.sh test
	@$(parallel) objects
	@tests/tidy.sh all

objects: $(call objects,$(SOURCES_common) $(SOURCES_net) $(SOURCES_server)) $(WIRE).h

analyze: ## run gcc's analyzer on the programs; prints warnings
	@packaging/deps.sh test
	@$(MAKE) CC=gcc SAN= $(WIRE).h
	@for file in $(SOURCES_common) $(SOURCES_net) $(SOURCES_server) $(SOURCES_fsclient) $(SOURCES_mount) \
		$(SOURCES_ctl) $(filter-out tests/%,$(MAINS)); do echo "  CHECK $$file"; \
		gcc $(C_FLAGS) -fanalyzer -c -o /dev/null $$file || exit 1; done

fuzz: ## run each fuzzer for FUZZ_SECONDS=10
	@packaging/deps.sh test
	@$(MAKE) CC=clang SAN=address,undefined FUZZ=1 FUZZ_SECONDS=$(FUZZ_SECONDS) fuzzers

fuzzers: $(FUZZERS)
	@test -n "$(FUZZERS)" || { echo "no tests/fuzz/fuzz_*.c" >&2; exit 1; }
	@for fuzzer in $(FUZZERS); do name=$${fuzzer##*/fuzz_}; mkdir -p $(BUILD)/corpus/$$name; \
		seeds=tests/fuzz/corpus/$$name; test -d $$seeds || seeds=; \
		echo "== fuzz_$$name"; $$fuzzer -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 \
		-artifact_prefix=$(BUILD)/$$name- $(BUILD)/corpus/$$name $$seeds || exit 1; done

bench: ## run the benchmarks; results go to stdout
	@packaging/deps.sh test
	@$(parallel) everything
	@tests/bench/run.sh

format: ## clang-format all our C
	clang-format -i $(shell find common fs server tests -name '*.[ch]')

# ---- Install ----

# For these only: tests know another PREFIX.
install uninstall: export PREFIX := $(PREFIX)
install uninstall: export DESTDIR := $(DESTDIR)

install: all ## install to DESTDIR, PREFIX=/usr/local
	@packaging/install.sh install

uninstall: ## remove what `make install` has installed, with the same PREFIX
	@packaging/install.sh uninstall

deb: ## build Debian packages into build/deb (ARCH=arm64)
	@packaging/deps.sh package
	@$(parallel) all
	@packaging/deb.sh build/deb

image: deb ## build a container image of the packages (IMAGE=localhost/quorumfs)
	@packaging/container/image.sh build/deb

release: ## build the source archive, the packages and their checksums into build/dist
	$(if $(filter-out build/release,$(BUILD))$(ROCKSDB),$(error a release has the ordinary build; leave out ARCH, CC, PGO, ROCKSDB and SAN))
	@packaging/release.sh build/dist

compat-folder: ## make this feature level's data folder for tests/cluster/compat
	@$(parallel) all $(BUILD)/tests/cluster/free_ports
	@tests/cluster/compat/make.sh

clean: ## remove all build folders
	rm -rf build

# ---- Build rules ----

# These files are rewritten only when their content changes. So their dependents are rebuilt when flags change, and
# archives also when a source file disappears.
$(BUILD)/flags: CONTENT = $(CC) $(C_FLAGS) $(WARNINGS) $(LD_FLAGS)$(ROCKSDB:%= %)
$(BUILD)/sources: CONTENT = $(SOURCES_common) $(SOURCES_net) $(SOURCES_server) $(SOURCES_fsclient) \
	$(SOURCES_mount) $(SOURCES_ctl) $(SOURCES_testlib) $(SOURCES_sim)
$(BUILD)/version: CONTENT = $(shell packaging/version.sh)
$(BUILD)/flags $(BUILD)/sources $(BUILD)/version: FORCE
	@mkdir -p $(@D)
	@printf '%s\n' '$(CONTENT)' | cmp -s - $@ || printf '%s\n' '$(CONTENT)' > $@

# Everything depends on the generated header, so a missing or bad library stops the build before the first file.
libraries:
	@PKG_CONFIG='$(PKG_CONFIG)' packaging/libraries.sh build $(rocksdb) $(TARGET_FLAGS)

test-libraries: libraries
	@PKG_CONFIG='$(PKG_CONFIG)' packaging/libraries.sh test

$(WIRE).c $(WIRE).h &: common/wire.proto | libraries
	@mkdir -p $(BUILD)/gen
	$(call say,GEN,$<) protoc --c_out=$(BUILD)/gen $<

# page.o embeds these files unchanged.
$(BUILD)/obj/server/http/page.o: server/http/page.html server/http/page.js

# -MD, not -MMD: the generated header is a system header and must be among the dependencies.
$(BUILD)/obj/%.o: %.c $(BUILD)/flags | $(WIRE).h
	@mkdir -p $(@D)
	$(call say,CC,$<) $(CC) $(C_FLAGS) $(WARNINGS) -MD -MP -c -o $@ $<

$(call objects,$(SOURCES_tests) $(SOURCES_testlib) $(SOURCES_standin)): | test-libraries

# The sanitized unit tests spend most of their time in these files, so optimising them saves more than it costs.
ifdef SAN_UNIT
hot_sources := common/% server/log/% server/raft/% server/tree/% server/zk/% tests/lib/%
$(call objects,$(filter $(hot_sources),$(SOURCES_common) $(SOURCES_server) $(SOURCES_testlib))): private C_FLAGS += -O1
endif

# Optimization takes half of a unit test's compile time, and no unit test computes for long.
$(BUILD)/obj/tests/unit/%.o: private C_FLAGS += -O0 -U_FORTIFY_SOURCE

$(WIRE).o: $(WIRE).c $(WIRE).h $(BUILD)/flags
	$(call say,CC,$<) $(CC) $(C_FLAGS) -w -c -o $@ $<

OBJECTS_quorumd := $(call objects,$(SOURCES_common) $(SOURCES_net) $(SOURCES_server) server/host/main.c) $(WIRE).o
ifdef PGO
# Which false warnings gcc gives at this level depends on the profile.
$(OBJECTS_quorumd): private C_FLAGS += -O3
$(OBJECTS_quorumd): private WARNINGS := -w
endif
ifeq ($(BUILD),build/pgo)
# Only quorumd is optimised at link time; the other programs link the ordinary code of the same objects. Left out are the
# files that embed others, and the one that interposes functions of the C library.
not_at_link_time := $(addprefix server/,http/page.c store/no_wait.c)
$(filter-out $(call objects,$(not_at_link_time)),$(OBJECTS_quorumd)): private C_FLAGS += -flto -ffat-lto-objects
$(BUILD)/bin/quorumd: private LD_FLAGS := $(filter-out -fno-lto,$(LD_FLAGS)) -O3 -flto=auto -g -w
$(OBJECTS_quorumd): $(BUILD)/profile
$(BUILD)/profile: FORCE
	@packaging/deps.sh package
	@$(MAKE) PGO=training build/pgo-training/bin/quorumd
	@$(MAKE) PGO= $(addprefix build/release/,bin/quorumctl tests/cluster/free_ports tests/bench/bench_zookeeper)
	@test $@ -nt build/pgo-training/bin/quorumd || { packaging/profile.sh && touch $@; }
endif

$(LIB_common): $(call objects,$(SOURCES_common)) $(WIRE).o
$(LIB_net): $(call objects,$(SOURCES_net))
$(LIB_server): $(call objects,$(SOURCES_server))
$(LIB_tree): $(call objects,$(filter server/tree/% server/host/backup_read.c,$(SOURCES_server)))
$(LIB_fsclient): $(call objects,$(SOURCES_fsclient))
$(LIB_mount): $(call objects,$(SOURCES_mount))
$(LIB_ctl): $(call objects,$(SOURCES_ctl))
$(LIB_testlib): $(call objects,$(SOURCES_testlib))
$(LIB_sim): $(call objects,$(SOURCES_sim))
$(BUILD)/lib%.a: $(BUILD)/sources
	$(call say,AR,$@) rm -f $@ && ar rcs $@ $(filter %.o,$^)

# Linked before the library, so that the linker skips the library's own version object.
$(BUILD)/version.o: common/version.c common/version.h $(BUILD)/version $(BUILD)/flags
	$(call say,CC,$<) $(CC) $(C_FLAGS) $(WARNINGS) -DQUORUMFS_BUILD='"$(shell cat $(BUILD)/version)"' -c -o $@ $<

# lld, if present, links tests in a fifth of the time. Installed programs always use the default linker.
linker = $(if $(filter $(BUILD)/tests/%,$@),$(lld))
# A build id and merged strings would cost a third of that time.
lld_options := -Wl,--threads=1,-O0,--build-id=none
lld := $(if $(QUORUMFS_CROSS),,$(if $(shell command -v ld.lld),-fuse-ld=lld $(lld_options)))

# link(libraries): objects and archives come from the prerequisites. A test can add linker flags with a comment line
# in its source: ` * link: -Wl,--wrap=malloc`.
more_flags = $$(sed -n 's/^ \* link: //p' $(patsubst $(BUILD)/%,%.c,$@) 2>/dev/null)
define link
	@mkdir -p $(@D)
	$(call say,LD,$@) $(CC) $(LD_FLAGS) $(linker) $(2) -o $@ $(filter %.o,$^) \
		-Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(1)
endef

$(BUILD)/bin/quorumd: $(BUILD)/obj/server/host/main.o $(BUILD)/version.o $(LIB_server) $(LIB_net) $(LIB_common)
	$(call link,$(LIB_malloc) $(LIBS_server) $(LIBS_common))

$(BUILD)/bin/quorumfs: $(BUILD)/obj/fs/mount/main.o $(BUILD)/version.o $(LIB_mount) $(LIB_fsclient) $(LIB_net) $(LIB_common)
	$(call link,$(LIBS_fuse) $(LIBS_fs) $(LIBS_common))

# quorumctl links only the server code that reads a tree. The store would replace functions of the C library.
$(BUILD)/bin/quorumctl: $(BUILD)/obj/fs/ctl/main.o $(BUILD)/version.o $(LIB_ctl) $(LIB_tree) $(LIB_fsclient) $(LIB_net) $(LIB_common)
	$(call link,$(LIBS_ctl) $(LIBS_fs) $(LIBS_common))

LIBS_test := -lcmocka $(LIBS_ctl) $(LIBS_server) $(LIBS_fuse) $(LIBS_common) -lm

$(BUILD)/tests/sim/sim: $(BUILD)/obj/tests/sim/sim_main.o $(LIB_sim) $(LIBS_all)
	$(call link,$(LIBS_test))

# Lists fewer libraries than LIBS_all, because this flavour compiles every object a second time.
$(BUILD)/tests/sim/sim_teeth: $(BUILD)/obj/tests/sim/sim_teeth.o $(LIB_sim) \
	$(call objects,tests/lib/sim_disk.c tests/lib/kv_memory.c) \
	$(LIB_server) $(LIB_net) $(LIB_common)
	$(call link,$(LIBS_server) $(LIBS_common))

$(SIMTESTS): $(LIB_sim)
$(filter $(BUILD)/tests/unit/fs/mount/test_mount_%,$(TESTS)): $(call objects,$(SOURCES_standin))
$(TESTS) $(SIMTESTS) $(TOOLS): $(BUILD)/%: $(BUILD)/obj/%.o $(LIBS_all)
	$(call link,$(LIBS_test),$(more_flags))

$(CLIENTS): $(BUILD)/%: $(BUILD)/obj/%.o
	$(call link,-lzookeeper_mt)

$(TRIES): $(BUILD)/tests/fuzz/try_%: $(BUILD)/obj/tests/fuzz/fuzz_%.o \
	$(BUILD)/obj/tests/fuzz/without_clang.o $(LIBS_all)
	$(call link,$(LIBS_test))

$(FUZZERS): $(BUILD)/%: $(BUILD)/obj/%.o $(LIBS_all)
	$(call link,$(LIBS_test),-fsanitize=fuzzer)

-include $(shell find $(BUILD)/obj -name '*.d' 2>/dev/null)
