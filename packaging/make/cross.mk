# SPDX-License-Identifier: Apache-2.0
#
# Chooses the compiler, and with ARCH the libraries and the emulator of another architecture.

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
# The cross compiler prefers its own glibc and libstdc++, which get no security updates. All headers of glibc must come from
# one version, because an update can change a structure.
TARGET_FLAGS := --sysroot=$(QUORUMFS_SYSROOT) $(addprefix -isystem $(QUORUMFS_SYSROOT)/usr/include,/$(processor)-linux-gnu /)
STATIC_TARGET_FLAGS := -B$(QUORUMFS_SYSROOT)/usr/lib/$(processor)-linux-gnu -L$(QUORUMFS_SYSROOT)/usr/lib/gcc/$(processor)-linux-gnu/12
override PKG_CONFIG := PKG_CONFIG_SYSROOT_DIR=$(QUORUMFS_SYSROOT) \
	PKG_CONFIG_LIBDIR=$(QUORUMFS_SYSROOT)/usr/lib/$(processor)-linux-gnu/pkgconfig pkg-config
else ifeq ($(origin CC),default)
CC := gcc
endif
