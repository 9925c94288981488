"""MkDocs hooks that publish the files outside docs/ to which the manual links, such as the changelog and examples.

The links in the pages are written for GitHub. On the site, a file outside docs/ is in the folder `repository`.
"""

import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

OUTSIDE = "repository/"
LINK = re.compile(r"(?<=\]\()(?!\w+:)[^)#\s]+")
"""The path of a relative Markdown link, without its anchor."""


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add every linked file outside docs/. A missing file is left for the link validation to report."""
    project = Path(config.docs_dir).parent
    pages = list(files.documentation_pages())
    while pages:
        page = pages.pop()
        for link in LINK.findall(page.content_string):
            uri = _target(link, page)
            source = project / uri.removeprefix(OUTSIDE)
            if uri.startswith(OUTSIDE) and source.is_file() and not files.get_file_from_path(uri):
                file = File.generated(config, uri, abs_src_path=str(source))
                files.append(file)
                if file.is_documentation_page():
                    pages.append(file)
    return files


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Point the page's links to the locations of their targets on the site."""
    folder = posixpath.dirname(page.file.src_uri) or "."
    return LINK.sub(lambda link: posixpath.relpath(_target(link[0], page.file), folder), markdown)


def _target(link: str, page: File) -> str:
    """Return the path on the site of the file to which `link` in `page` points."""
    origin = page.src_uri.removeprefix(OUTSIDE) if page.src_uri.startswith(OUTSIDE) else f"docs/{page.src_uri}"
    path = posixpath.normpath(posixpath.join(posixpath.dirname(origin), link))
    return path.removeprefix("docs/") if path.startswith("docs/") else OUTSIDE + path
