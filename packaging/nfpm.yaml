# The .deb and .rpm packages. packaging/release runs nfpm in a directory with the files named
# here, and sets SOURCE_DATE_EPOCH, which becomes the time of every file.
name: queend
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
priority: optional
maintainer: ${PACKAGE_MAINTAINER}
description: |-
  message broker with ordered partitions
  queend is a message broker in one binary that keeps its data in one directory.
  It has consumer groups, leases, retries, dead letters and transactions.

# No package owns /var/lib/queend, so removing one keeps the data. systemd creates that
# directory at the first start.
contents:
  - {src: queend, dst: /usr/bin/queend, file_info: {mode: 0755}}
  - {src: queend.service, dst: /usr/lib/systemd/system/queend.service, file_info: {mode: 0644}}
  - {src: queend.sysusers, dst: /usr/lib/sysusers.d/queend.conf, file_info: {mode: 0644}}
  - {dst: /etc/queend, type: dir, file_info: {mode: 0755}}
  - {src: queend.env, dst: /etc/queend/queend.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: queend.1.gz, dst: /usr/share/man/man1/queend.1.gz, file_info: {mode: 0644}}
  - {src: queend.bash, dst: /usr/share/bash-completion/completions/queend, file_info: {mode: 0644}}
  - {src: _queend, dst: /usr/share/zsh/vendor-completions/_queend, packager: deb, file_info: {mode: 0644}}
  - {src: _queend, dst: /usr/share/zsh/site-functions/_queend, packager: rpm, file_info: {mode: 0644}}
  - {src: THIRD-PARTY.txt, dst: /usr/share/doc/queend/THIRD-PARTY.txt, packager: deb, file_info: {mode: 0644}}
  - {dst: /usr/share/licenses/queend, type: dir, packager: rpm, file_info: {mode: 0755}}
  - {src: THIRD-PARTY.txt, dst: /usr/share/licenses/queend/THIRD-PARTY.txt, type: license, packager: rpm, file_info: {mode: 0644}}
  - {src: changelog.gz, dst: /usr/share/doc/queend/changelog.gz, packager: deb, file_info: {mode: 0644}}
  - {src: NEWS.gz, dst: /usr/share/doc/queend/NEWS.gz, packager: deb, file_info: {mode: 0644}}
  - {src: lintian-overrides, dst: /usr/share/lintian/overrides/queend, packager: deb, file_info: {mode: 0644}}

scripts:
  postinstall: scripts/postinstall
  postremove: scripts/postremove

overrides:
  deb:
    scripts: {preremove: scripts/preremove-deb}
  rpm:
    scripts: {preremove: scripts/preremove-rpm}

rpm:
  # The default is the name of the build machine, which would differ between builds.
  buildhost: localhost
