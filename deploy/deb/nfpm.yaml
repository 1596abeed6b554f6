# Read by deploy/release, which sets the variables.
name: warren
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: net
priority: optional
maintainer: Warren maintainers
description: |-
  Raft-replicated AMQP message broker
  One static binary with the server and its command-line tools.
umask: 0o022
contents:
  - src: ${STAGE}/warren
    dst: /usr/bin/warren
    expand: true
  - src: ${STAGE}/THIRD-PARTY-LICENSES.txt
    dst: /usr/share/warren/THIRD-PARTY-LICENSES.txt # minimal systems exclude /usr/share/doc
    expand: true
  - src: ${STAGE}/warren.service
    dst: /usr/lib/systemd/system/warren.service
    expand: true
  - src: ${STAGE}/warren-archive.service
    dst: /usr/lib/systemd/system/warren-archive.service
    expand: true
  - src: deploy/deb/warren.toml
    dst: /etc/warren/warren.toml
    type: config|noreplace
    file_info: {mode: 0o644}
  - src: deploy/deb/warren.env
    dst: /etc/warren/warren.env
    type: config|noreplace
    file_info: {mode: 0o600}
  - src: deploy/deb/needrestart.conf
    dst: /etc/needrestart/conf.d/warren.conf
    type: config|noreplace
    file_info: {mode: 0o644}
  - src: cmd/internal/cli/completion/scripts/warren.bash
    dst: /usr/share/bash-completion/completions/warren
    file_info: {mode: 0o644}
  - src: cmd/internal/cli/completion/scripts/warren.zsh
    dst: /usr/share/zsh/vendor-completions/_warren
    file_info: {mode: 0o644}
  - src: cmd/internal/cli/completion/scripts/warren.fish
    dst: /usr/share/fish/vendor_completions.d/warren.fish
    file_info: {mode: 0o644}
  - src: docs/
    dst: /usr/share/doc/warren/docs
    file_info: {mode: 0o644}
  - src: README.md
    dst: /usr/share/doc/warren/README.md
    file_info: {mode: 0o644}
  - src: CHANGELOG.md
    dst: /usr/share/doc/warren/CHANGELOG.md
    file_info: {mode: 0o644}
  - src: deploy/systemd/warren.service
    dst: /usr/share/doc/warren/deploy/systemd/warren.service
    file_info: {mode: 0o644}
  - src: deploy/helm/warren/files/alerts.yml
    dst: /usr/share/doc/warren/deploy/monitoring/alerts.yml
    file_info: {mode: 0o644}
  - src: deploy/helm/warren/files/dashboard.json
    dst: /usr/share/doc/warren/deploy/monitoring/dashboard.json
    file_info: {mode: 0o644}
  - src: deploy/monitoring/prometheus.yml
    dst: /usr/share/doc/warren/deploy/monitoring/prometheus.yml
    file_info: {mode: 0o644}
scripts:
  postinstall: deploy/deb/postinst
  preremove: deploy/deb/prerm
  postremove: deploy/deb/postrm
