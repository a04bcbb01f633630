#!/usr/bin/env bash
# publish.sh TAG: makes the files of a release, and attaches them to a draft release on GitHub, with
# the changelog's section as its text. A maintainer reads the draft and publishes it.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
	echo "error: $*" >&2
	exit 1
}

tag=${1:-}
version=$(sed -n 's/^const Version = "\(.*\)"$/\1/p' internal/release/*.go)
notes=$(awk -v title="## $version" '/^## / { inside = $0 == title; next } inside' CHANGELOG.md)

[ "$tag" = "v$version" ] ||
	fail "the tag is '$tag', but internal/release has the version $version; use TAG=v$version"
[ "$(git rev-parse -q --verify "refs/tags/$tag^{commit}")" = "$(git rev-parse HEAD)" ] ||
	fail "the tag $tag does not name this commit; create it, or check it out"
[ -z "$(git status --porcelain)" ] ||
	fail "the checkout has changes that $tag lacks; commit or remove them"
[ -n "$notes" ] || fail "CHANGELOG.md has no section '## $version'; write it"
command -v gh >/dev/null || fail "gh is not on the PATH; install GitHub's command-line tool"

make --no-print-directory dist
case $(gh release view "$tag" --json isDraft --jq .isDraft 2>/dev/null) in
true) gh release upload "$tag" --clobber dist/* ;;
false) fail "the release $tag is published already; its files stay as they are" ;;
*) gh release create "$tag" --draft --verify-tag --title "twok $version" --notes "$notes" dist/* ;;
esac
