// Package docs_test checks the manual: its Go code compiles, its tutorial runs and its links resolve.
// CONTRIBUTING.md explains how a page marks its code.
package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/google/go-cmp/cmp"
)

const root = ".."

// A page is a Markdown file, split into prose and fenced blocks.
type page struct {
	path   string // relative to the repository root
	prose  string // everything outside fenced blocks
	blocks []block
}

// A block is a fenced block.
type block struct {
	language string
	line     int // of its first line of code
	code     string
}

// fileName returns the name in a first line such as "// main.go", or "" if there is none.
func (b block) fileName() string {
	return strings.Trim(fileNamePattern.FindString(b.code), "/ \n")
}

func parsePage(path, text string) page {
	p := page{path: path}
	var prose, code strings.Builder
	fenced, language, start := false, "", 0
	for i, line := range strings.Split(text, "\n") {
		info, isFence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case isFence && !fenced:
			fenced, language, start = true, info, i+2
			code.Reset()
		case isFence:
			fenced = false
			p.blocks = append(p.blocks, block{language, start, code.String()})
		case fenced:
			code.WriteString(line + "\n")
		default:
			prose.WriteString(line + "\n")
		}
	}
	p.prose = prose.String()
	return p
}

// readPages returns every Markdown file of the repository by its path.
func readPages(t *testing.T) map[string]page {
	t.Helper()
	pages := map[string]page{}
	files := os.DirFS(root)
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && (entry.Name()[0] == '.' || entry.Name() == "testdata"):
			return fs.SkipDir
		case filepath.Ext(path) != ".md":
			return nil
		}
		text, err := fs.ReadFile(files, path)
		pages[path] = parsePage(path, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

var (
	fileNamePattern = regexp.MustCompile(`^// \w+\.go\n`)
	linkPattern     = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	spanPattern     = regexp.MustCompile("`[^`]*`")
	headingPattern  = regexp.MustCompile(`(?m)^#+ +(.*)$`)
)

// hasAnchor reports whether a heading of the page has this anchor, by GitHub's rules.
func (p page) hasAnchor(anchor string) bool {
	for _, heading := range headingPattern.FindAllStringSubmatch(p.prose, -1) {
		slug := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, heading[1])
		if slug == anchor {
			return true
		}
	}
	return false
}

// brokenLinks returns the relative links of the page that lead to no file or no heading.
func (p page) brokenLinks(pages map[string]page) []string {
	var broken []string
	for _, link := range linkPattern.FindAllStringSubmatch(spanPattern.ReplaceAllString(p.prose, ""), -1) {
		file, anchor, _ := strings.Cut(link[1], "#")
		if strings.Contains(file, ":") {
			continue // a URL
		}
		target := p
		var err error
		if file != "" {
			path := filepath.Join(filepath.Dir(p.path), file)
			target = pages[path]
			_, err = os.Stat(filepath.Join(root, path))
		}
		if err != nil || anchor != "" && !target.hasAnchor(anchor) {
			broken = append(broken, link[1])
		}
	}
	return broken
}

// Every relative link in the repository's Markdown leads to a file, and to a heading if it names one.
func TestLinks(t *testing.T) {
	pages := readPages(t)
	for path, p := range pages {
		for _, link := range p.brokenLinks(pages) {
			t.Errorf("%s: broken link %s", path, link)
		}
	}
}

// The link check finds missing files and headings, and ignores URLs and code.
func TestLinks_Checker(t *testing.T) {
	p := parsePage("docs/page.md", "## Is `Own` safe?\n"+
		"[a](#is-own-safe) [b](#missing) [c](../README.md#oarlock) [d](../README.md#missing)\n"+
		"[e](../go.mod) [f](missing.md) [g](https://example.com) `f[T](x)`\n"+
		"```sh\n# missing\n[h](code.md)\n```\n")
	want := []string{"#missing", "../README.md#missing", "missing.md"}
	if diff := cmp.Diff(want, p.brokenLinks(readPages(t))); diff != "" {
		t.Errorf("broken links (-want +got):\n%s", diff)
	}
}

// The index links to every page of the manual.
func TestIndex(t *testing.T) {
	const index = "docs/README.md"
	pages := readPages(t)
	for path := range pages {
		name, inManual := strings.CutPrefix(path, "docs/")
		if inManual && path != index && !strings.Contains(pages[index].prose, "]("+name+")") {
			t.Errorf("%s has no link to %s", index, path)
		}
	}
}
