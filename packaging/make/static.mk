# SPDX-License-Identifier: Apache-2.0
#
# Links the static programs. The objects of a directory `static` come before the libraries, so the linker skips a module
# that has the same functions.

.PHONY: static static-programs static-packages static-sources

# on_debian12(level, commands): installs the dependencies of that level and runs the commands, here if this is a Debian 12
# with its own libraries. Otherwise it makes the same target in a Debian 12 below build.
in_root = packaging/debian12.sh $@ JOBS=$(JOBS) $(QUORUMFS_CROSS:%=ARCH=%)
define on_debian12
	$(if $(is_ordinary),,$(error the static programs have the ordinary build; leave out CC, PGO, ROCKSDB and SAN))
	@$(if $(is_debian12),$(call here_or_in_debian12,packaging/deps.sh $(1) && $(2),$(in_root)),$(in_root))
endef

static: ## build programs that run on any Linux into build/static/bin (ARCH=arm64)
	$(call on_debian12,build,$(parallel) static-programs)

static-packages: ## pack those as an archive, a deb and an RPM into build/static/dist
	$(call on_debian12,package,$(parallel) static-programs && rm -rf $(STATIC)/dist && \
		packaging/static/pack.sh $(STATIC)/bin $(STATIC)/dist $(FORMATS))

# Downloads the sources of the LGPL libraries, which a release must ship.
static-sources:
	$(call on_debian12,package,packaging/static/pack.sh $(STATIC)/bin $(STATIC)/sources sources)

static-programs: $(STATIC_PROGRAMS)

$(STATIC)/%.libraries: FORCE | libraries
	@mkdir -p $(@D)
	@text=$$(packaging/static/linked.sh versions $*) && { printf '%s\n' "$$text" | cmp -s - $@ || printf '%s\n' "$$text" > $@; }

$(STATIC)/%.version.o: common/base/version.c common/base/version.h $(STATIC)/%.libraries $(BUILD)/version $(BUILD)/flags
	$(call say,CC,$<) $(CC) $(C_FLAGS) $(WARNINGS) -DQUORUMFS_BUILD='"$(shell cat $(BUILD)/version)"' \
		-DQUORUMFS_LIBRARIES="\"$$(cat $(STATIC)/$*.libraries)\"" -c -o $@ $<

$(STATIC)/bin/quorumd: $(call objects,server/host/main.c $(call in_folders,server/static)) $(LIB_server)
$(STATIC)/bin/quorumfs: $(call objects,fs/mount/main.c) $(LIB_mount) $(LIB_fsclient)
$(STATIC)/bin/quorumctl: $(call objects,fs/ctl/main.c) $(LIB_ctl) $(LIB_tree) $(LIB_fsclient)

# glibc warns of each function that could load a module. common/static/isolate.c keeps them from doing so.
$(STATIC_PROGRAMS): $(STATIC)/bin/%: $(STATIC)/%.version.o $(call objects,$(call in_folders,common/static)) $(LIB_net) $(LIB_common)
	@mkdir -p $(@D)
	$(if $(filter quorumd,$*),$(check_rocksdb))
	$(call say,LD,$@) $(CC) $(filter-out -pie,$(LD_FLAGS)) $(STATIC_TARGET_FLAGS) -static-pie -s -o $@ $(filter %.o,$^) \
		-Wl,--start-group $(filter %.a,$^) -Wl,--end-group $$(packaging/static/linked.sh flags $*) 2>$(STATIC)/$*.said; \
		status=$$?; grep -v -e 'in statically linked applications' -e 'in function' $(STATIC)/$*.said >&2; exit $$status
