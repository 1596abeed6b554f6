# Read by deploy/release, which sets the variables.
name: warren-rabbitmq
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: net
priority: optional
maintainer: Warren maintainers
description: |-
  Warren message broker with RabbitMQ's commands and settings
  A single Warren node that takes the place of rabbitmq-server.
depends: [passwd]
provides: [rabbitmq-server]
conflicts: [rabbitmq-server, warren]
replaces: [rabbitmqadmin] # dpkg would otherwise refuse to install the link
umask: 0o022
contents:
  - src: ${STAGE}/warren
    dst: /usr/bin/warren
    expand: true
  - src: ${STAGE}/THIRD-PARTY-LICENSES.txt
    dst: /usr/share/warren/THIRD-PARTY-LICENSES.txt # minimal systems exclude /usr/share/doc
    expand: true
  - {type: symlink, src: ../bin/warren, dst: /usr/sbin/rabbitmq-server}
  - {type: symlink, src: ../bin/warren, dst: /usr/sbin/rabbitmqctl}
  - {type: symlink, src: ../bin/warren, dst: /usr/sbin/rabbitmq-diagnostics}
  - {type: symlink, src: ../bin/warren, dst: /usr/sbin/rabbitmq-plugins}
  - {type: symlink, src: ../bin/warren, dst: /usr/sbin/rabbitmq-queues}
  - {type: symlink, src: ../bin/warren, dst: /usr/sbin/rabbitmq-upgrade}
  - {type: symlink, src: warren, dst: /usr/bin/rabbitmqadmin}
  - {type: dir, dst: /etc/rabbitmq/conf.d}
  - src: deploy/rabbitmq/rabbitmq-server.service
    dst: /usr/lib/systemd/system/rabbitmq-server.service
    file_info: {mode: 0o644}
  - src: docs/
    dst: /usr/share/doc/warren-rabbitmq/docs
    file_info: {mode: 0o644}
scripts:
  postinstall: deploy/rabbitmq/postinst
  preremove: deploy/rabbitmq/prerm
  postremove: deploy/rabbitmq/postrm
