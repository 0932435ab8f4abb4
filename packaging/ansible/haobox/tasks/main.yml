---
# haobox_config is the text of cluster.conf. The result is in haobox_change, as "haobox config apply --json" prints it.
# All nodes of a cluster may run this at the same time: one changes it, and the others find it changed.

- name: Give the configuration to haobox
  ansible.builtin.command:
    argv: >-
      {{ [haobox_program, 'config', 'apply', '--json', '-']
         + (['--dry-run'] if ansible_check_mode else [])
         + (['--force'] if haobox_force | bool else [])
         + (['--overwrite'] if haobox_overwrite | bool else []) }}
    stdin: "{{ haobox_config | default('') }}"
  register: haobox_apply
  check_mode: false # --dry-run changes nothing.
  # The file may have passwords, and Ansible logs its arguments on the node. The next tasks report instead.
  no_log: true
  changed_when: false
  failed_when: false

- name: Stop if the cluster has refused it or rolled it back
  ansible.builtin.fail:
    msg: >-
      {{ 'Set haobox_config to the text of cluster.conf.' if haobox_config is undefined
         else haobox_apply.stderr | default(haobox_apply.msg | default('haobox config apply has failed.'), true) }}
  when: haobox_apply.rc | default(1) != 0

- name: Keep the result
  ansible.builtin.set_fact:
    haobox_change: "{{ haobox_apply.stdout | from_json }}"

- name: Show what changes, and what restarts
  ansible.builtin.debug:
    msg: >-
      {{ haobox_change.diff | default([]) + haobox_change.notes | default([])
         + haobox_change.interruptions | default([]) }}
  when: haobox_change.changed
  changed_when: true
