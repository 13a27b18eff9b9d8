"""Tests the site that `make docs` built. Requires Chromium on PATH, or its location in CHROMIUM."""

import functools
import os
import re
import shutil
import subprocess
import sys
import threading
from html.parser import HTMLParser
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from itertools import zip_longest
from urllib.parse import unquote, urlsplit

import pytest
from commonmark import PARSER
from hooks import ROOT
from playwright.sync_api import expect, sync_playwright

SITE = ROOT / ".cache/site"
DOCUMENTS = subprocess.check_output(["git", "ls-files", "*.md"], cwd=ROOT, text=True).splitlines()
TIMEOUT_MS = 120_000


class Outline(HTMLParser):
    """Records the words of a document, and the elements that enclose them."""

    TAGS = frozenset(
        {"h1", "h2", "h3", "h4", "ul", "ol", "li", "pre", "code", "tr", "td", "strong", "em"}
    )

    def __init__(self, html):
        super().__init__()
        self.text = ""
        self.feed(html)
        self.words = self.text.split()

    def handle_starttag(self, tag, _):
        self.text += f" <{tag}> " if tag in self.TAGS else ""

    def handle_endtag(self, tag):
        self.text += f" </{tag}> " if tag in self.TAGS else ""

    def handle_data(self, data):
        self.text += data.replace("¶", "")


@pytest.mark.parametrize("document", DOCUMENTS)
def test_page_matches_commonmark(document):
    html = (
        (SITE / document.replace("README.md", "index.md")).with_suffix(".html").read_text("utf-8")
    )
    article = html[html.index("<article") : html.index("</article>")]
    got, want = (
        Outline(article).words,
        Outline(PARSER.render((ROOT / document).read_text("utf-8"))).words,
    )
    first_difference = next((i for i, (a, b) in enumerate(zip_longest(got, want)) if a != b), 0)
    start = max(0, first_difference - 8)
    assert " ".join(got[start : start + 20]) == " ".join(want[start : start + 20])


def test_links_resolve_and_resources_are_local():
    exists = functools.cache(lambda directory, path: (directory / unquote(path)).exists())
    pages = set(SITE.rglob("*.html")) - {SITE / "404.html"}
    assert len(pages) > len(DOCUMENTS)
    for page in pages:
        # The code in a script element can contain templates of links.
        html = re.sub(r"(?s)(<script[^>]*>).*?</script>", r"\1", page.read_text("utf-8"))
        for tag, target in re.findall(r'<(\w+)[^<>]* (?:href|src)="([^"]*)"', html):
            url = urlsplit(target)
            if url.scheme == "data":
                continue
            if url.scheme or url.netloc:
                assert tag == "a", f"{page} loads {target}"
            else:
                assert exists(page.parent, url.path), f"{page} links to {target}"


def test_build_rejects_broken_links_and_untracked_files(tmp_path):
    shutil.copytree(
        ROOT / "tools/docs", tmp_path / "tools/docs", ignore=shutil.ignore_patterns("*.md")
    )
    (tmp_path / "docs").mkdir()
    (tmp_path / "README.md").write_text(
        "# Home\n\n[a](missing.go) [b](docs/new.md#missing) [c](untracked.key)\n"
    )
    (tmp_path / "docs/README.md").write_text("# Index\n")
    (tmp_path / "docs/new.md").write_text("# New\n")
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    subprocess.run(["git", "add", "."], cwd=tmp_path, check=True)
    (tmp_path / "untracked.key").touch()
    command = [sys.executable, "-m", "mkdocs", "build"]
    build = subprocess.run(
        command, cwd=tmp_path / "tools/docs", capture_output=True, text=True, check=False
    )
    assert build.returncode == 1
    for problem in ("untracked.key", "missing.go", "#missing"):
        assert re.search(f"WARNING.*{problem}", build.stderr)


@pytest.fixture(scope="module")
def page(tmp_path_factory):
    """Opens the site below a path prefix. Fails on script errors, missing files and external requests."""
    chromium = shutil.which(os.environ.get("CHROMIUM", "chromium"))
    assert chromium, "install Chromium, or set CHROMIUM to its path"
    root = tmp_path_factory.mktemp("www")
    (root / "prefix").symlink_to(SITE)
    server = ThreadingHTTPServer(
        ("127.0.0.1", 0), functools.partial(SimpleHTTPRequestHandler, directory=root)
    )
    threading.Thread(target=server.serve_forever, daemon=True).start()
    base, problems = f"http://127.0.0.1:{server.server_port}/prefix/", []

    def reject(route):
        problems.append(route.request.url)
        route.abort()

    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=chromium, chromium_sandbox=os.geteuid() != 0
        )
        context = browser.new_context(base_url=base, viewport={"width": 1440, "height": 900})
        context.set_default_timeout(TIMEOUT_MS)
        context.route(lambda url: not url.startswith(base), reject)
        context.on(
            "response", lambda response: response.status < 400 or problems.append(response.url)
        )
        context.on("weberror", lambda event: problems.append(event.error))
        yield context.new_page()
        browser.close()
    server.shutdown()
    assert problems == []


def test_search(page):
    page.goto("index.html")
    box, results = (
        page.get_by_role("textbox", name="Search"),
        page.locator(".md-search-result__item"),
    )
    box.click()
    expect(page.locator(".md-search-result__meta")).to_have_text("Type to start searching")
    for query, document in [
        ("asyncio", "sdk-python/index.html"),
        ("QUOTA_EXCEEDED", "docs/reference/errors.html"),
        ("production checklist", "docs/guides/deploying.html"),
        ("nginx", "docs/guides/deploying.html"),
    ]:
        box.fill(query)
        box.press("End")  # The theme searches when a key is released.
        link = results.locator(f'a[href*="{document}?h={query.split()[0].lower()}"]').first
        expect(link).to_be_visible()
    link.click()
    expect(page.locator("article h1").last).to_contain_text("Deploy a cluster")


def test_navigation_leads_to_source_files(page):
    page.goto("index.html")
    page.locator(".md-tabs").get_by_role("link", name="Deploy").click()
    page.locator('.md-sidebar--primary a[href$="deploying.html"]:visible').first.click()
    page.get_by_role("link", name="nginx.conf").first.click()
    expect(page.locator("article pre")).to_contain_text("upstream holdfast {")


def test_navigation_omits_documents_for_contributors():
    html = (SITE / "index.html").read_text("utf-8")
    links = re.findall(r'<a href="([^"]*)" class="md-(?:nav|tabs)__link', html)
    assert "docs/guides/backup.html" in links
    assert [link for link in links if link.startswith("docs/design/")] == []


@pytest.mark.parametrize(
    ("language", "text"),
    [
        ("Go", "func Lock.Acquire"),
        ("Python", "AsyncClient"),
        ("Java", "dev.holdfast"),
        ("TypeScript", "web_locks"),
    ],
)
def test_navigation_leads_to_api_reference(page, language, text):
    page.goto("index.html")
    page.locator(".md-tabs").get_by_role("link", name="SDK APIs").click()
    sidebar = page.locator(".md-sidebar--primary")
    sidebar.get_by_role("link", name=language, exact=True).locator("visible=true").last.click()
    expect(page.locator("body")).to_contain_text(text)
    assert "/api/" in page.url


def test_citation_leads_to_its_clause(page):
    page.goto("docs/guides/scopes.html")
    page.get_by_role("link", name="HF-11.5").click()
    clause = page.locator("li:has(:target)")
    expect(clause).to_contain_text(re.compile(r"^\s*11\.5 "))
    expect(clause).to_be_in_viewport()
