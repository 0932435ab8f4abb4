"""Adapts the documents, which are written to be read in the repository, to MkDocs.

MkDocs calls the functions on_*, in the order in which they stand here. They make the README the home page, add the
manual pages, lead links to all other files to the repository, and check the result. A warning fails the build.
"""

import html
import logging
import os
import re
import subprocess
import tempfile
from pathlib import Path
from urllib.parse import unquote, urlsplit

from mkdocs.structure.files import File, Files

HERE = Path(__file__).resolve().parent
TOP = HERE.parent.parent
DOCS = TOP / "docs"
MANUALS = sorted((TOP / "man").glob("*.[158]"))
# A workflow knows where the repository is. Only then does the site offer a download.
IS_HOSTED = "GITHUB_REPOSITORY" in os.environ
REPOSITORY = "/".join(
    [os.environ.get("GITHUB_SERVER_URL", "https://github.com"), os.environ.get("GITHUB_REPOSITORY", "haobox/haobox")]
)
REVISION = os.environ.get("GITHUB_REF_NAME", "main")
# PAGES maps each file of the repository that the site has to its name there. The rest of docs is for contributors.
PAGES = {
    TOP / "README.md": "index.md",
    TOP / "CHANGELOG.md": "changelog.md",
    TOP / "SECURITY.md": "reference/reporting.md",
    TOP / "man/README.md": "reference/differences.md",
    **{file: f"man/{file.name}.md" for file in MANUALS},
    **{
        file: file.relative_to(DOCS).as_posix()
        for folder in ("guides", "reference", "images")
        for file in sorted((DOCS / folder).glob("*"))
    },
}
SOURCES = {name: file for file, name in PAGES.items()}
# LINK matches the target of a relative link in Markdown, and its anchor.
LINK = re.compile(r"\]\(([^):#\s]+)(#[^)\s]*)?\)")

log = logging.getLogger("mkdocs.hooks")
rendered = tempfile.TemporaryDirectory(prefix="haobox-site-")


def slug(heading, _separator="-"):
    """Returns the anchor that GitHub gives a heading, so that one link works in both places."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def navigation():
    """Returns a section for each folder. Its pages have the order of the README's table, and any others follow."""
    table = "".join(re.findall(r"(?m)^\|.*", (TOP / "README.md").read_text()))
    listed = [PAGES.get((TOP / target).resolve()) for target, _ in LINK.findall(table)]
    pages = [name for name in dict.fromkeys(listed + sorted(SOURCES)) if name and name.endswith(".md")]
    return [
        {"Home": "index.md"},
        *([{"Download": f"{REPOSITORY}/releases/latest"}, {"Sources": REPOSITORY}] if IS_HOSTED else []),
        {"Guides": [name for name in pages if name.startswith("guides/")]},
        {"Reference": [name for name in pages if name.startswith("reference/")]},
        {"Manual pages": [PAGES[manual] for manual in sorted(MANUALS, key=lambda manual: manual.stem)]},
        "changelog.md",
    ]


def render(manual):
    """Returns a manual page as mandoc's HTML, but with Markdown's headings, which the search and the contents need."""
    command = ["mandoc", "-T", "html", "-O", "fragment,man=%N.%S.html", manual]
    text = subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def heading(match):
        level, anchor, title = match.groups()
        words = " ".join(re.sub(r"<[^>]*>", "", title).split())
        return f'\n\n<div id="{anchor}"></div>\n\n{"#" * (int(level) + 1)} {words}\n\n'

    def reference(match):
        is_ours = TOP / "man" / match[1] in MANUALS
        return match[0] if is_ours else match[2]

    text = re.sub(r'(?s)<table class="(head|foot)">.*?</table>|</?section[^>]*>', "", text)
    text = re.sub(r'(?s)<div class="manual-text">(.*)</div>', r"\1", text)
    text = re.sub(r'(?s)<h([12]) class="S[hs]" id="([^"]*)">(.*?)</h\1>', heading, text)
    text = re.sub(r'(?s)<a class="permalink"[^>]*>(.*?)</a>', r"\1", text)
    text = re.sub(r'(?s)<a class="Xr" href="([^"]*)\.html">(.*?)</a>', reference, text)
    return f"# {manual.stem}({manual.suffix[1:]})\n\n{text}"


def has_section(file, anchor):
    headings = re.findall(r"(?m)^#+ (.*)", file.read_text())
    return anchor in ("#" + slug(heading) for heading in headings)


def on_config(config):
    config["nav"] = navigation()
    config["mdx_configs"]["toc"]["slugify"] = slug


def on_files(files, config):
    def new(name, folder):
        return File(name, str(folder), config["site_dir"], config["use_directory_urls"])

    kept = [file for file in files if DOCS not in Path(file.abs_src_path).parents]  # those of the theme
    kept.append(new("site.css", HERE))
    for file, name in PAGES.items():
        copy = Path(rendered.name, name)
        copy.parent.mkdir(exist_ok=True)
        copy.write_bytes(render(file).encode() if file in MANUALS else file.read_bytes())
        kept.append(new(name, rendered.name))
    return Files(kept)


def on_page_markdown(markdown, page, **_):
    name = page.file.src_path
    folder = os.path.dirname(name)
    if folder == "man":
        return markdown
    page.title = page.title.replace("`", "")

    def redirect(match):
        file, anchor = (SOURCES[name].parent / match[1]).resolve(), match[2] or ""
        if file in PAGES:
            return f"]({os.path.relpath(PAGES[file], folder or '.')}{anchor})"
        if not file.exists() or anchor and not has_section(file, anchor):
            log.warning("%s: the link to %s%s leads nowhere", name, match[1], anchor)
        return f"]({REPOSITORY}/blob/{REVISION}/{os.path.relpath(file, TOP)}{anchor})"

    return LINK.sub(redirect, markdown)


def on_post_build(config):
    """Checks that each link within the site has its file and its anchor, and that nothing is loaded from elsewhere."""
    site = Path(config["site_dir"]).resolve()
    pages = {page: page.read_text() for page in site.rglob("*.html") if page.name != "404.html"}
    anchors = {page: set(re.findall(r'\sid="([^"]*)"', text)) for page, text in pages.items()}
    for page, text in pages.items():
        for tag, address in set(re.findall(r'<(\w+)[^<>]*\s(?:href|src)="([^"]*)"', text)):
            url = urlsplit(html.unescape(address))
            if url.scheme or url.netloc:
                if tag != "a":
                    log.warning("%s loads %s from another host", page.relative_to(site), address)
                continue
            target = Path(os.path.normpath(page.parent / unquote(url.path))) if url.path else page
            if not target.exists() or url.fragment and unquote(url.fragment) not in anchors.get(target, ()):
                log.warning("%s: the link to %s leads nowhere", page.relative_to(site), address)
