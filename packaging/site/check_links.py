#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""check_links.py DIRECTORY: fails if a page of the built site has a broken link, or loads a file from another site.

Debian 12's MkDocs checks no anchors, and names some of them differently than GitHub does.
"""
import sys
from html.parser import HTMLParser
from pathlib import Path
from typing import Optional
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors = {''}
        self.links: list[tuple[str, str]] = []  # the tag and the URL
        self.feed(path.read_text(encoding='utf-8'))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, Optional[str]]]) -> None:
        for name, value in attrs:
            if value and name == 'id':
                self.anchors.add(value)
            elif value and name in ('href', 'src'):
                self.links.append((tag, value))


def fault_of(tag: str, link: str, source: Path, pages: dict[Path, Page]) -> Optional[str]:
    url = urlsplit(link)
    if url.scheme or url.netloc:
        return None if tag == 'a' else 'is loaded from another site'
    target = (source.parent / unquote(url.path)).resolve() if url.path else source
    if target.is_dir():
        target /= 'index.html'
    if not target.is_file():
        return 'leads to no file'
    if target in pages and url.fragment not in pages[target].anchors:
        return 'leads to no section'
    return None


def main(site: Path) -> int:
    # The links of 404.html begin at the root of the server.
    pages = {path: Page(path) for path in site.rglob('*.html') if path.name != '404.html'}
    faults = [f'{path.relative_to(site)}: {link} {fault}' for path, page in pages.items() for tag, link in page.links
              if (fault := fault_of(tag, link, path, pages))]
    for line in faults:
        print(line, file=sys.stderr)
    return 1 if faults or not pages else 0


if __name__ == '__main__':
    sys.exit(main(Path(sys.argv[1]).resolve()))
