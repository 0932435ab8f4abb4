# The site of "make site". There is no navigation here, because hooks.py takes it from the README.
# There is no repo_url either, because the theme would then call GitHub from every page.
site_name: haobox
docs_dir: ../../docs
use_directory_urls: false
hooks: [hooks.py]
extra_css: [site.css]
theme:
  name: material
  font: false # the default comes from Google
  features: [search.highlight]
plugins: [search]
markdown_extensions:
  - toc:
      permalink: true
      toc_depth: 3
