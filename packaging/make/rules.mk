# SPDX-License-Identifier: Apache-2.0
#
# Compiles and links.

.PHONY: libraries test-libraries

# These files are rewritten only when their content changes. So their dependents are rebuilt when flags change, and
# archives also when a source file disappears.
$(BUILD)/flags: CONTENT = $(CC) $(C_FLAGS) $(WARNINGS) $(LD_FLAGS)$(ROCKSDB:%= %)
$(BUILD)/sources: CONTENT = $(SOURCES_common) $(SOURCES_net) $(SOURCES_server) $(SOURCES_fsclient) \
	$(SOURCES_mount) $(SOURCES_ctl) $(SOURCES_testlib) $(SOURCES_sim)
$(BUILD)/version: CONTENT = $(shell packaging/version.sh)
$(BUILD)/flags $(BUILD)/sources $(BUILD)/version: FORCE
	@mkdir -p $(@D)
	@printf '%s\n' '$(CONTENT)' | cmp -s - $@ || printf '%s\n' '$(CONTENT)' > $@

# Everything depends on the generated header, so a missing library stops the build before the first file.
libraries:
	@PKG_CONFIG='$(PKG_CONFIG)' packaging/libraries.sh build $(rocksdb) $(TARGET_FLAGS)

test-libraries: libraries
	@PKG_CONFIG='$(PKG_CONFIG)' packaging/libraries.sh test

check_rocksdb = @PKG_CONFIG='$(PKG_CONFIG)' packaging/libraries.sh rocksdb $(rocksdb)

$(WIRE).c $(WIRE).h &: common/wire/wire.proto | libraries
	@mkdir -p $(BUILD)/gen
	$(call say,GEN,$<) protoc --c_out=$(BUILD)/gen $<

# page.o embeds these files unchanged. A compiler cache does not see that, and would serve an old page.
$(BUILD)/obj/server/http/page.o: export CCACHE_DISABLE := 1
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
$(LIB_tree): $(call objects,$(filter server/tree/% server/checkpoints/backup_read.c server/raft/raft_members.c,$(SOURCES_server)))
$(LIB_fsclient): $(call objects,$(SOURCES_fsclient))
$(LIB_mount): $(call objects,$(SOURCES_mount))
$(LIB_ctl): $(call objects,$(SOURCES_ctl))
$(LIB_testlib): $(call objects,$(SOURCES_testlib))
$(LIB_sim): $(call objects,$(SOURCES_sim))
$(BUILD)/lib%.a: $(BUILD)/sources
	$(call say,AR,$@) rm -f $@ && ar rcs $@ $(filter %.o,$^)

# Linked before the library, so that the linker skips the library's own version object.
$(BUILD)/version.o: common/base/version.c common/base/version.h $(BUILD)/version $(BUILD)/flags
	$(call say,CC,$<) $(CC) $(C_FLAGS) $(WARNINGS) -DQUORUMFS_BUILD='"$(shell cat $(BUILD)/version)"' -c -o $@ $<

# lld, if present, links tests in a fifth of the time. Installed programs always use the default linker.
linker = $(if $(filter $(BUILD)/tests/%,$@),$(lld))
# A build id and merged strings would cost a third of that time.
lld_options := -Wl,--threads=1,-O0,--build-id=none
lld := $(if $(QUORUMFS_CROSS),,$(if $(shell command -v ld.lld),-fuse-ld=lld $(lld_options)))

# With LIBRARY_ROOT, binaries that are built in a chroot run outside of it (packaging/debian12.sh).
ifdef LIBRARY_ROOT
root_libraries := /usr/lib/$(shell $(CC) -dumpmachine)
from_root := -Wl,--disable-new-dtags,-rpath,$(LIBRARY_ROOT)$(root_libraries) \
	-Wl,--dynamic-linker,$(LIBRARY_ROOT)$(wildcard $(root_libraries)/ld-linux-*)
endif

# link(libraries): objects and archives come from the prerequisites. A test can add linker flags with a comment line
# in its source: ` * link: -Wl,--wrap=malloc`.
more_flags = $$(sed -n 's/^ \* link: //p' $(patsubst $(BUILD)/%,%.c,$@) 2>/dev/null)
define link
	@mkdir -p $(@D)
	$(call say,LD,$@) $(CC) $(LD_FLAGS) $(linker) $(from_root) $(2) -o $@ $(filter %.o,$^) \
		-Wl,--start-group $(filter %.a,$^) -Wl,--end-group $(1)
endef

$(BUILD)/bin/quorumd: $(BUILD)/obj/server/host/main.o $(BUILD)/version.o $(LIB_server) $(LIB_net) $(LIB_common)
	$(check_rocksdb)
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

$(BUILD)/obj/planted/%.o: %.c $(BUILD)/flags | $(WIRE).h
	@mkdir -p $(@D)
	$(call say,CC,$<) $(CC) $(C_FLAGS) $(WARNINGS) -DQUORUMFS_PLANTS -MD -MP -c -o $@ $<

$(BUILD)/tests/fleet/fleet: $(call objects,$(SOURCES_fleet:%=planted/%)) $(LIBS_all)
	$(call link,$(LIBS_test))

# The planted objects replace those of the archives.
SOURCES_forgetful := fs/client/call.c fs/mount/locks/fence.c fs/mount/nodes/name_cache.c tests/promises/forgetful_mount.c
WRAPS_forgetful := -Wl,--wrap=process_is_killed,--wrap=opened_request,--wrap=doubt_covers
$(BUILD)/tests/promises/forgetful_mount: $(call objects,$(SOURCES_forgetful:%=planted/%) fs/mount/main.c) \
	$(BUILD)/version.o $(LIB_mount) $(LIB_fsclient) $(LIB_net) $(LIB_common)
	$(call link,$(LIBS_fuse) $(LIBS_fs) $(LIBS_common),$(WRAPS_forgetful))

SOURCES_forgetful_replica := server/tree/locks/lock.c server/tree/locks/lock_lapsed.c tests/promises/forgetful_replica.c
$(BUILD)/tests/promises/forgetful_replica: $(call objects,$(SOURCES_forgetful_replica:%=planted/%) server/host/main.c) \
	$(BUILD)/version.o $(LIB_server) $(LIB_net) $(LIB_common)
	$(call link,$(LIBS_server) $(LIBS_common))

wrapped_calls = $$(sed -n 's/^WRAP.\([a-z0-9_]*\),.*/-Wl,--wrap=\1/p' tests/jobs/calls.c)
$(BUILD)/tests/jobs/jobs: $(call objects,$(SOURCES_jobs:%=planted/%)) $(LIB_common)
	$(call link,$(LIBS_common),$(wrapped_calls))

$(SIMTESTS): $(LIB_sim)
$(filter $(BUILD)/tests/unit/fs/mount/test_mount_%,$(TESTS)): $(call objects,$(SOURCES_standin))
$(TESTS) $(SIMTESTS) $(TOOLS): $(BUILD)/%: $(BUILD)/obj/%.o $(LIBS_all)
	$(call link,$(LIBS_test),$(more_flags))

# Every program of a test loads this library, so it has no sanitizer.
$(STALLS_LIBRARY): tests/stalls/stalls.c
	@mkdir -p $(@D)
	$(call say,CC,$<) $(CC) -std=gnu11 -D_GNU_SOURCE -O2 $(WARNINGS) -shared -fPIC -o $@ $<

$(CLIENTS): $(BUILD)/%: $(BUILD)/obj/%.o
	$(call link,-lzookeeper_mt)

$(TRIES): $(BUILD)/tests/fuzz/try_%: $(BUILD)/obj/tests/fuzz/fuzz_%.o \
	$(BUILD)/obj/tests/fuzz/without_clang.o $(LIBS_all)
	$(call link,$(LIBS_test))

$(FUZZERS): $(BUILD)/%: $(BUILD)/obj/%.o $(LIBS_all)
	$(call link,$(LIBS_test),-fsanitize=fuzzer)

-include $(shell find $(BUILD)/obj -name '*.d' 2>/dev/null)
