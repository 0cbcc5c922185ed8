# SPDX-License-Identifier: Apache-2.0
#
# Finds the sources, and names what is made of them. The directories `static` are only for static.mk.

in_folders = $(wildcard $(addsuffix /*.c,$(1)))
objects = $(patsubst %.c,$(BUILD)/obj/%.o,$(1))

SOURCES_common := $(call in_folders,common/base common/wire common/node common/host)
SOURCES_net := $(call in_folders,common/net)
SOURCES_server := $(filter-out server/host/main.c server/static/%,$(call in_folders,server server/* server/*/*))
SOURCES_fsclient := $(call in_folders,fs/client)
SOURCES_mount := $(filter-out fs/mount/main.c,$(call in_folders,fs/mount fs/mount/*))
SOURCES_ctl := $(filter-out fs/ctl/main.c,$(call in_folders,fs/ctl fs/ctl/* fs/ctl/*/*))
# Stand-ins replace functions of the programs, so they are linked only into the tests that need them.
SOURCES_standin := tests/lib/mount_fixture.c tests/lib/locks.c
SOURCES_testlib := $(filter-out $(SOURCES_standin),$(call in_folders,tests/lib))
SOURCES_sim := $(filter-out tests/sim/test_% tests/sim/sim_main.c tests/sim/sim_teeth.c,\
	$(call in_folders,tests/sim tests/model))
# The fleet simulator has its own copies of the few files with its planted bugs.
SOURCES_fleet := $(call in_folders,tests/fleet) server/tree/rollout/pin.c $(addprefix fs/ctl/agent/machine/,agent.c agent_apply.c agent_step.c) \
	$(addprefix fs/ctl/deploy/machine/,bake.c machine.c machine_action.c policy.c fleet.c fleet_values.c fleet_verdict.c rollback_steps.c) fs/ctl/agent/template/value_change.c
# So has the job simulator. It replaces the modules that start processes.
SOURCES_jobs := $(filter-out %/watchdog.c %/stop_notice.c,$(call in_folders,tests/jobs fs/mount/jobs))
# Each of these files is a program.
SOURCES_tests := $(sort $(shell find tests/unit tests/raft -name 'test_*.c'))
SOURCES_simtests := $(wildcard tests/sim/test_*.c)
SOURCES_tools := $(call in_folders,tests/cluster tests/locks tests/mount tests/bench)
# Programs that use third-party clients link only those libraries, none of ours.
SOURCES_clients := $(call in_folders,tests/clients)
SOURCES_fuzz := $(wildcard tests/fuzz/fuzz_*.c)

MAINS := server/host/main.c fs/mount/main.c fs/ctl/main.c
# quorumd comes last, so that the others are built even if its RocksDB is refused.
PROGRAMS := $(addprefix $(BUILD)/bin/,quorumfs quorumctl quorumd)
SIM := $(BUILD)/tests/sim/sim $(BUILD)/tests/fleet/fleet $(BUILD)/tests/jobs/jobs
FORGETFUL := $(addprefix $(BUILD)/tests/promises/forgetful_,mount replica)
STALLS_LIBRARY := $(BUILD)/tests/stalls/stalls.so
TESTS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_tests))
SIMTESTS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_simtests))
TOOLS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_tools))
CLIENTS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_clients))
FUZZERS := $(patsubst %.c,$(BUILD)/%,$(SOURCES_fuzz))
TRIES := $(patsubst tests/fuzz/fuzz_%.c,$(BUILD)/tests/fuzz/try_%,$(SOURCES_fuzz))

WIRE := $(BUILD)/gen/common/wire/wire.pb-c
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

# The static programs are made of the ordinary objects, and of Debian 12's libraries.
STATIC := build/static$(addprefix -,$(QUORUMFS_CROSS))
STATIC_PROGRAMS := $(subst $(BUILD)/,$(STATIC)/,$(PROGRAMS))
is_debian12 := $(shell grep -sx VERSION_CODENAME=bookworm /etc/os-release)
is_ordinary := $(and $(filter build/release $(addprefix build/,$(QUORUMFS_CROSS)),$(BUILD)),$(if $(ROCKSDB),,yes))
TESTED_STATIC := $(if $(and $(is_debian12),$(is_ordinary)),$(STATIC_PROGRAMS))

# Scripts find the programs through these variables.
export QUORUMFS_BIN := $(abspath $(BUILD)/bin)
export QUORUMFS_TESTS := $(abspath $(BUILD)/tests)
export QUORUMFS_STATIC := $(if $(TESTED_STATIC),$(abspath $(STATIC)/bin))
export QUORUMFS_SAN := $(SAN)
export BUILD CC PORT RUN SEEDS FIRST

ifdef V
say =
else
say = @printf '  %-5s %s\n' '$(1)' '$(2)';
MAKEFLAGS += --no-print-directory
endif
# Succeeds if this system can build the programs, and installs what is missing. Otherwise it says why not.
system_suits = PKG_CONFIG='$(PKG_CONFIG)' packaging/libraries.sh suit $(rocksdb) $(TARGET_FLAGS)
# here_or_in_debian12(commands, other commands): the status 3 of libraries.sh means that the system does not suit.
here_or_in_debian12 = $(system_suits); case $$? in 0) $(1) ;; 3) $(2) ;; *) false ;; esac
# Use all processors unless the user gave a job count.
parallel = $(MAKE) $(or $(filter -j%,$(MAKEFLAGS)),-j$(JOBS))
# Goals such as `deb` and `test` start a make of their own. They take turns, because two would write the same files at once.
ifeq ($(MAKELEVEL),0)
ifneq ($(and $(word 2,$(MAKECMDGOALS)),$(filter-out all everything install $(BUILD)/%,$(MAKECMDGOALS))),)
.NOTPARALLEL:
endif
endif
