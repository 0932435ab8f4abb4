---
# The playbook is the truth: what somebody has changed by hand since the file's config_version is undone.
haobox_overwrite: true
haobox_program: /usr/sbin/haobox
