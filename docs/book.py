#!/usr/bin/env python3
"""Adapts the manual's links to mdBook, and checks the links of the built book.

The pages link to files outside `docs`, which a book cannot reach. As a preprocessor, this script
moves the chapters in the repository's root into the book. A link to any other file points below
`STEADFAST_SOURCE_URL`. If that is not set, it becomes text with the file's path.

`book.py check` fails if a page is not in the book, or if a link or an anchor has no target.
"""

import json
import os
import re
import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

DOCS = Path(__file__).resolve().parent
ROOT = DOCS.parent
BOOK = ROOT / "target" / "book"

# Code is matched too, so that brackets inside it are not taken for a link.
CODE_OR_LINK = re.compile(
    r"```.*?```|`[^`\n]*`|\[(?P<text>(?:`[^`\n]*`|[^]`\n])*)\]\((?P<target>[^)\s]+)\)", re.DOTALL
)


def chapters(items):
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def path_in_book(source):
    if source == ROOT / "README.md":
        return "index.md"
    if source.parent == ROOT:
        return source.name.lower()
    return source.relative_to(DOCS).as_posix()


def rewrite_link(match, source, pages):
    if match["target"] is None:
        return match[0]
    text, url = match["text"], urlsplit(match["target"])
    if url.scheme or not url.path:
        return match[0]
    target = (source.parent / url.path).resolve()
    anchor = f"#{url.fragment}" if url.fragment else ""
    if not target.exists():
        sys.exit(f"error: {source.relative_to(ROOT)} links to {url.path}, which does not exist")
    if target == DOCS / "SUMMARY.md":
        return f"[{text}](toc.html)"
    if target in pages or DOCS in target.parents:
        return f"[{text}]({path_in_book(target)}{anchor})"
    path = target.relative_to(ROOT).as_posix()
    if base := os.environ.get("STEADFAST_SOURCE_URL"):
        return f"[{text}]({base.rstrip('/')}/{path}{anchor})"
    return f"`{path}`" if path.endswith(text.strip("`")) else f"{text} (`{path}`)"


def preprocess():
    _context, book = json.load(sys.stdin)
    pages = {(DOCS / chapter["path"]).resolve(): chapter for chapter in chapters(book["items"])}
    for source, chapter in pages.items():
        chapter["path"] = path_in_book(source)
        chapter["content"] = CODE_OR_LINK.sub(
            lambda match: rewrite_link(match, source, pages), chapter["content"]
        )
    json.dump(book, sys.stdout)


class Page(HTMLParser):
    """The anchors and links of a built page."""

    def __init__(self, path):
        super().__init__()
        self.anchors = set()
        self.links = []
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attrs):
        for name, value in attrs:
            if name == "id":
                self.anchors.add(value)
            elif (tag, name) in [("a", "href"), ("img", "src")]:
                self.links.append(value)


def check():
    pages = {path: Page(path) for path in sorted(BOOK.resolve().glob("*.html"))}
    if not pages:
        sys.exit(f"error: {BOOK} has no pages; run `mdbook build docs`")
    problems = [
        f"{source.name}: add the page to docs/SUMMARY.md"
        for source in sorted(DOCS.glob("*.md"))
        if source.name != "SUMMARY.md" and not (BOOK / f"{source.stem}.html").exists()
    ]
    count = 0
    for path, page in pages.items():
        # This page joins all others, and would repeat their problems.
        if path.name == "print.html":
            continue
        for link in page.links:
            url = urlsplit(link)
            if url.scheme:
                continue
            count += 1
            target = (path.parent / unquote(url.path)).resolve() if url.path else path
            if not target.exists():
                problems.append(f"{path.name}: {link}: no such file")
            elif url.fragment and target in pages:
                if unquote(url.fragment) not in pages[target].anchors:
                    problems.append(f"{path.name}: {link}: no such anchor")
    if problems:
        sys.exit("\n".join(problems))
    print(f"checked {count} links in {len(pages)} pages")


if __name__ == "__main__":
    match sys.argv[1:]:
        case []:
            preprocess()
        case ["supports", _renderer]:
            pass
        case ["check"]:
            check()
        case _:
            sys.exit("usage: book.py check")
