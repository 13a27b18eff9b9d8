"""MkDocs hooks that build the site from the documents where they are in the repository."""

import posixpath
import re
import subprocess
from pathlib import Path

import commonmark
from mkdocs.structure.files import File, InclusionLevel
from pygments.lexers import find_lexer_class_for_filename

ROOT = Path(__file__).resolve().parents[2]
INDEX = "docs/README.md"
CONTRIBUTORS = "\n## For contributors\n"  # The navigation ends before this section of the index.
IMAGES = (".png", ".svg")

# `make api-docs` writes the API references to .cache/api.
API = ROOT / ".cache/api"
API_NAVIGATION = [
    {"Go": "api/go/index.md"},
    {"Go: credentials": "api/go/credentials.md"},
    {"Go: fence": "api/go/fence.md"},
    {"Python": "api/python/holdfast.html"},
    {"Java": "api/java/index.html"},
    {"TypeScript": "api/ts/index.html"},
]


def resolve(page: str, target: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), target))


class Site:
    """Adds documents to the site, along with the files and directories that they link to."""

    def __init__(self, files, config):
        self.files, self.config = files, config
        # Untracked files may contain secrets, so they never become part of the site.
        listed = subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0")
        self.paths = sorted(path for path in listed if (ROOT / path).is_file())

    def add(self, uri: str, **source) -> str:
        uri = re.sub(r"(^|/)\.", r"\1dot-", uri)  # Web servers often hide dotfiles.
        if uri not in self.files.src_uris:
            self.files.append(
                File.generated(self.config, uri, inclusion=InclusionLevel.NOT_IN_NAV, **source)
            )
        return uri

    def add_document(self, page: str) -> None:
        def rewrite_link(link: str) -> str:
            target, separator, anchor = link.partition("#")
            if not target or ":" in target:
                return link
            uri = self.add_target(resolve(page, target))
            return posixpath.relpath(uri, posixpath.dirname(page) or ".") + separator + anchor

        self.add(page, content=commonmark.convert((ROOT / page).read_text("utf-8"), rewrite_link))

    def add_target(self, path: str) -> str:
        """Return the site's file for a repository path. MkDocs reports the paths that do not exist."""
        if path.endswith(".md"):
            return path
        if f"{path}/README.md" in self.paths:
            return f"{path}/README.md"
        if path not in self.paths:
            return self.add_directory(path)
        if path.endswith(IMAGES):
            return self.add(path, abs_src_path=str(ROOT / path))
        lexer = find_lexer_class_for_filename(path)
        code = (ROOT / path).read_text("utf-8")
        return self.add_source_page(
            path, f"``````{lexer.aliases[0] if lexer else 'text'}\n{code}\n``````"
        )

    def add_directory(self, directory: str) -> str:
        items = []
        for path in self.paths:
            if path.startswith(directory + "/"):
                if path.endswith((".md", *IMAGES)):
                    uri = self.add_target(path)
                else:  # The suffix makes browsers display the file.
                    uri = self.add(f"source/{path}.txt", abs_src_path=str(ROOT / path))
                link = posixpath.relpath(uri, posixpath.dirname(f"source/{directory}"))
                items.append(f"- [`{posixpath.relpath(path, directory)}`]({link})")
        return self.add_source_page(directory, "\n".join(items)) if items else directory

    def add_source_page(self, path: str, body: str) -> str:
        header = "---\nsearch: {exclude: true}\nhide: [navigation, toc]\n---\n"
        return self.add(f"source/{path}.md", content=f"{header}# {path}\n\n{body}\n")

    def add_api_references(self) -> None:
        for path in sorted(API.rglob("*")):
            if path.is_file():
                self.add(f"api/{path.relative_to(API).as_posix()}", abs_src_path=str(path))

    def navigation(self) -> list:
        """Return a tab for each section of the index, with the documents that the section links to."""
        pages = [{"Overview": "README.md"}, {"All documents": INDEX}]
        tabs, seen = [{"Get started": pages}], {"README.md", INDEX}
        index = (ROOT / INDEX).read_text("utf-8").partition(CONTRIBUTORS)[0]
        for heading, label, target in re.findall(
            r"^## (.+)|\[([^]]+)\]\(([^):#]+)[^):]*\)", index, re.MULTILINE
        ):
            if heading == "Reference":
                tabs.append({"SDK APIs": API_NAVIGATION})
            if heading:
                pages = []
                tabs.append({heading: pages})
            elif (uri := self.add_target(resolve(INDEX, target))) not in seen:
                seen.add(uri)
                pages.append({label[0].upper() + label[1:]: uri})
        return tabs


def on_files(files, config):
    site = Site(files, config)
    site.add_target(config.theme["favicon"])
    for path in site.paths:
        if path.endswith(".md"):
            site.add_document(path)
    site.add_api_references()
    config.nav = site.navigation()
    return files


def on_page_markdown(markdown, page, **_):
    """Rank guides above the Go API and the documents for contributors in search results."""
    if re.match(r"api/|docs/design/|conformance/|server/(?!deploy/)|tools/|.*DESIGN", page.file.src_uri):
        page.meta.setdefault("search", {"boost": 0.3})
    return markdown
