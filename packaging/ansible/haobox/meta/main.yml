---
galaxy_info:
  role_name: haobox
  author: The haobox authors
  description: Keep the configuration of a running haobox cluster as a file says.
  license: Apache-2.0
  min_ansible_version: "2.12"
dependencies: []
