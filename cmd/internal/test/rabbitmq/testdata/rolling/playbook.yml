# A rolling restart. At each checkpoint, the playbook creates a file and waits until the test removes it.
- hosts: all
  serial: 1
  gather_facts: false
  connection: local
  vars:
    ansible_python_interpreter: "{{ site }}/{{ inventory_hostname }}/python"
    ansible_pipelining: true
    checkpoint: >-
      sh -c 'touch "$0/$1"; while test -e "$0/$1"; do sleep 0.1; done' {{ site }}/{{ inventory_hostname }}
  tasks:
    - community.rabbitmq.rabbitmq_feature_flag: {name: maintenance_mode_status}
    - community.rabbitmq.rabbitmq_upgrade: {action: await_online_quorum_plus_one}
    - ansible.builtin.raw: "{{ checkpoint }} released"
    - community.rabbitmq.rabbitmq_upgrade: {action: drain}
    - ansible.builtin.raw: "{{ checkpoint }} drained"
    # A restart revives a node too, so only this order shows that the action works.
    - community.rabbitmq.rabbitmq_upgrade: {action: revive}
    - ansible.builtin.raw: "{{ checkpoint }} revived"
    - community.rabbitmq.rabbitmq_upgrade: {action: drain}
    - ansible.builtin.shell: rabbitmqctl shutdown && rabbitmq-server -detached && rabbitmqctl await_startup
    - ansible.builtin.raw: "{{ checkpoint }} restarted"
    - community.rabbitmq.rabbitmq_upgrade: {action: post_upgrade}
