---
# The playbook is the truth: what somebody has changed by hand since the file's config_version is undone.
haobox_overwrite: true
# true goes on although a node cannot run a resource or be fenced, and does not roll back.
haobox_force: false
haobox_program: /usr/sbin/haobox
