// Package glob finds the paths that a pattern selects in bash with the option globstar.
//
// Package doublestar matches the names. This package walks the folders itself, because the rules of
// bash for hidden files, symbolic links and the order of results differ from those of doublestar.
package glob

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"unicode"
	"unicode/utf8"

	"github.com/bmatcuk/doublestar/v4"
)

// IsPattern reports whether a path has a character with a meaning in patterns.
func IsPattern(path string) bool { return strings.ContainsAny(path, "*?[{") }

// Escape returns a pattern that selects only the given path.
func Escape(path string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, "{", `\{`).Replace(path)
}

// Expand returns the paths that a pattern selects, each once. They are in the order of the
// alternatives in braces, and then in the order of their bytes. An alternative without wildcards
// is a result even if no file has this name. Expand calls skipped for each folder that it cannot
// read.
func Expand(pattern string, skipped func(error)) ([]string, error) {
	alternatives, err := expandBraces(pattern)
	if err != nil {
		return nil, err
	}
	var out []string
	seen := map[string]bool{}
	for _, alternative := range alternatives {
		for _, path := range search(alternative, skipped) {
			if !seen[path] {
				seen[path] = true
				out = append(out, path)
			}
		}
	}
	return out, nil
}

// search returns the sorted paths for a pattern without braces. It extends the paths by one part of
// the pattern at a time. Until the last part, each path is empty or ends in a slash.
func search(pattern string, skipped func(error)) []string {
	parts := strings.Split(pattern, "/")
	parts = slices.CompactFunc(parts, func(a, b string) bool { return a == "**" && b == "**" })
	paths := []string{""}
	hasWildcard := false
	for i, text := range parts {
		isLast := i == len(parts)-1
		parsed := parsePart(text)
		hasWildcard = hasWildcard || parsed.wild
		var next []string
		for _, dir := range paths {
			switch {
			case text == "**" && isLast: // everything below dir
				next = descend(next, dir, func(fs.DirEntry) bool { return true }, "", skipped)
			case text == "**": // dir and the folders below it
				// bash looks into linked folders, unless the pattern begins with **.
				mayBeFolder := func(e fs.DirEntry) bool { return e.IsDir() || (i > 0 && e.Type()&fs.ModeSymlink != 0) }
				next = append(next, dir)
				next = descend(next, dir, mayBeFolder, "/", skipped)
			case !parsed.wild:
				next = append(next, dir+parsed.text+slashUnless(isLast))
			default:
				for _, e := range list(dir, skipped) {
					if parsed.matches(e.Name()) {
						next = append(next, dir+e.Name()+slashUnless(isLast))
					}
				}
			}
		}
		slices.Sort(next)
		paths = slices.Compact(next)
	}
	// A pattern with wildcards selects only paths that exist.
	return slices.DeleteFunc(paths, func(path string) bool {
		_, err := os.Lstat(path)
		if hasWildcard && err != nil && !isAbsent(err) {
			skipped(err)
		}
		return hasWildcard && err != nil
	})
}

func slashUnless(last bool) string {
	if last {
		return ""
	}
	return "/"
}

// descend appends the paths of the wanted entries in dir and in the folders below it, each with
// the suffix. It enters neither hidden folders nor symbolic links.
func descend(paths []string, dir string, wanted func(fs.DirEntry) bool, suffix string, skipped func(error)) []string {
	for _, e := range list(dir, skipped) {
		if e.Name()[0] == '.' {
			continue
		}
		if wanted(e) {
			paths = append(paths, dir+e.Name()+suffix)
		}
		if e.IsDir() {
			paths = descend(paths, dir+e.Name()+"/", wanted, suffix, skipped)
		}
	}
	return paths
}

// list returns the entries of a folder, or none if dir is not a folder.
func list(dir string, skipped func(error)) []fs.DirEntry {
	entries, err := os.ReadDir(dir + ".") // dir is empty or ends in a slash
	if err != nil && !isAbsent(err) {
		skipped(err)
	}
	return entries
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ELOOP)
}

// part is the text between two slashes of a pattern.
type part struct {
	wild    bool   // it has a wildcard or a set of characters
	text    string // without escapes
	pattern string // in the notation of doublestar
}

// matches reports whether a name fits. A hidden name needs a dot in the pattern.
func (p *part) matches(name string) bool {
	isVisible := name[0] != '.' || strings.HasPrefix(p.text, ".")
	return isVisible && doublestar.MatchUnvalidated(p.pattern, name)
}

// parsePart translates a part from the notation of bash to that of doublestar.
func parsePart(s string) (p part) {
	var text, pattern strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		set, setLength := parseSet(s[i:])
		switch {
		case setLength > 0:
			p.wild = true
			pattern.WriteString(set)
			i += setLength - 1
		case c == '*' || c == '?':
			p.wild = true
			pattern.WriteByte(c)
			for c == '*' && strings.HasPrefix(s[i+1:], "*") { // within a part, ** means the same as *
				i++
			}
		default: // an ordinary character, which doublestar may need escaped
			if c == '\\' && i+1 < len(s) {
				i++
				c = s[i]
			}
			if strings.IndexByte(`\*?[]{},`, c) >= 0 {
				pattern.WriteByte('\\')
			}
			pattern.WriteByte(c)
		}
		text.WriteByte(c)
	}
	p.text, p.pattern = text.String(), pattern.String()
	return p
}

// parseSet translates the set of characters at the beginning of s, such as [!a-c[:digit:]]. It
// also returns its length in s, which is 0 if s does not begin with a set.
func parseSet(s string) (set string, length int) {
	if s[0] != '[' {
		return "", 0
	}
	var out strings.Builder
	out.WriteByte('[')
	rest := s[1:]
	if strings.HasPrefix(rest, "!") || strings.HasPrefix(rest, "^") {
		out.WriteByte('!')
		rest = rest[1:]
	}
	out.WriteByte('/') // no name has it, but it keeps the set from being empty
	for first := true; rest != ""; first = false {
		if rest[0] == ']' && !first { // a leading ] is an ordinary character
			return out.String() + "]", len(s) - len(rest) + 1
		}
		if name, after, ok := strings.Cut(rest, ":]"); ok && strings.HasPrefix(name, "[:") {
			writeClass(&out, classes[name[len("[:"):]])
			rest = after
			continue
		}
		var from, to rune
		from, rest = cutRune(rest)
		to = from
		if len(rest) > 1 && rest[0] == '-' && rest[1] != ']' {
			to, rest = cutRune(rest[1:])
		}
		writeRange(&out, from, to)
	}
	return "", 0 // the set is never closed
}

// cutRune splits s after its first character, which may be escaped.
func cutRune(s string) (rune, string) {
	if len(s) > 1 && s[0] == '\\' {
		s = s[1:]
	}
	r, n := utf8.DecodeRuneInString(s)
	return r, s[n:]
}

func writeRange(out *strings.Builder, from, to rune) {
	if from <= to {
		fmt.Fprintf(out, `\%c-\%c`, from, to)
	}
}

// writeClass writes the ranges of a class. An unknown class is nil and has none.
func writeClass(out *strings.Builder, contains func(rune) bool) {
	const end = 0x40000 // later planes have no letters, digits or signs
	for r := rune(1); contains != nil && r < end; r++ {
		from := r
		for contains(r) {
			r++
		}
		writeRange(out, from, r-1)
	}
}

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

// classes are the named sets of characters.
var classes = map[string]func(rune) bool{
	"alpha":  unicode.IsLetter,
	"digit":  isDigit,
	"alnum":  func(r rune) bool { return unicode.IsLetter(r) || isDigit(r) },
	"word":   func(r rune) bool { return unicode.IsLetter(r) || isDigit(r) || r == '_' },
	"xdigit": func(r rune) bool { return isDigit(r) || (r >= 'a' && r <= 'f') || (r >= 'A' && r <= 'F') },
	"upper":  unicode.IsUpper,
	"lower":  unicode.IsLower,
	"space":  unicode.IsSpace,
	"blank":  func(r rune) bool { return r == ' ' || r == '\t' },
	"punct":  func(r rune) bool { return unicode.IsPunct(r) || unicode.IsSymbol(r) },
	"cntrl":  unicode.IsControl,
	"print":  unicode.IsPrint,
	"graph":  func(r rune) bool { return unicode.IsPrint(r) && r != ' ' },
	"ascii":  func(r rune) bool { return r <= unicode.MaxASCII },
}
