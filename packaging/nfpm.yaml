# The .deb and .rpm packages. tools/dist/packages sets the variables, and runs nfpm in a folder with
# the files of the .tar.gz archive.
name: farm
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: net
maintainer: ${MAINTAINER}
license: Proprietary
description: |-
  fault-tolerant task farm
  farm runs Go functions on many machines and keeps their state. Its nodes
  replicate all tasks, results and variables, and need no database.
contents:
  - {src: farm, dst: /usr/bin/farm}
  - {src: packaging/farm.service, dst: /usr/lib/systemd/system/farm.service}
  - {src: packaging/farm-worker.service, dst: /usr/lib/systemd/system/farm-worker.service}
  - {dst: /etc/farm, type: dir}
  - {src: packaging/node.toml, dst: /etc/farm/node.toml, type: config|noreplace}
  - {src: packaging/worker.toml, dst: /etc/farm/worker.toml, type: config|noreplace}
  - {src: farm.1.gz, dst: /usr/share/man/man1/farm.1.gz}
  - {src: completion/farm.bash, dst: /usr/share/bash-completion/completions/farm}
  - {src: completion/farm.fish, dst: /usr/share/fish/vendor_completions.d/farm.fish}
  - {src: completion/farm.zsh, dst: /usr/share/zsh/vendor-completions/_farm, packager: deb}
  - {src: completion/farm.zsh, dst: /usr/share/zsh/site-functions/_farm, packager: rpm}
  - {dst: /usr/share/farm, type: dir}
  - {src: packaging/monitoring, dst: /usr/share/farm/monitoring, type: tree}
  - {src: packaging/kubernetes, dst: /usr/share/farm/kubernetes, type: tree}
  - {src: packaging/slurm, dst: /usr/share/farm/slurm, type: tree}
  - {src: docs, dst: /usr/share/doc/farm, type: tree}
scripts:
  postinstall: packaging/scripts/postinstall.sh
  preremove: packaging/scripts/preremove.sh
  postremove: packaging/scripts/postremove.sh
rpm:
  buildhost: localhost
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/bin/sh, /usr/sbin/useradd]
