# SPDX-License-Identifier: Apache-2.0
#
# For build.sh, which fills the directory `pages`.
site_name: quorumfs
docs_dir: pages
use_directory_urls: false
theme:
  name: mkdocs
  highlightjs: false # It would come from another site.
plugins:
  - search:
      separator: '[^A-Za-z0-9_]+' # A name such as session_timeout is one word, also in a list of options.
nav:
  - Start:
      - Overview: README.md
      - docs/using/is-it-for-you.md
      - docs/using/tour.md
      - docs/using/first-deploy.md
      - docs/using/installing.md
      - All pages: docs/README.md
  - Concepts:
      - docs/concepts.md
      - docs/guarantees.md
      - docs/compatibility.md
      - docs/known-faults.md
      - docs/performance.md
  - Files, locks and watches:
      - docs/using/mounts.md
      - docs/using/from-nfs.md
      - docs/using/sharing-files.md
      - docs/using/script-locks.md
      - docs/using/watching.md
      - docs/using/history.md
      - docs/using/mirrors.md
      - docs/using/containers.md
      - docs/using/recipes.md
  - Tools:
      - docs/using/deploying.md
      - docs/using/agents.md
      - docs/using/templates.md
      - docs/using/discovery.md
      - docs/using/election.md
      - docs/using/queues.md
      - docs/using/migration.md
  - Operating:
      - docs/using/operations.md
      - docs/using/monitoring.md
      - docs/using/backups.md
      - docs/using/upgrading.md
      - docs/using/security.md
      - docs/using/audit.md
      - docs/using/disasters.md
      - docs/using/troubleshooting.md
  - Reference:
      - docs/reference/filesystem.md
      - docs/reference/programs.md
      - docs/reference/locks.md
      - docs/reference/deploys.md
      - docs/reference/agent.md
      - docs/reference/zookeeper.md
      - docs/reference/log-events.md
      - docs/reference/limits.md
      - docs/reference/systems.md
      - docs/glossary.md
      - docs/CHANGELOG.md
  - Man pages:
      - docs/man/quorumctl.1.md
      - docs/man/quorumfs.8.md
      - docs/man/quorumd.8.md
      - docs/man/quorumfs-reload.1.md
      - docs/man/quorumfs-backends.1.md
      - docs/man/work-queue.sh.1.md
      - docs/man/floating-address.sh.1.md
  - Internals:
      - docs/ARCHITECTURE.md
      - docs/internals/consensus.md
      - docs/internals/replica.md
      - docs/internals/mount.md
      - docs/decisions.md
      - docs/internals/testing.md
      - docs/CONTRIBUTING.md
