package main

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestErrorText(t *testing.T) {
	for code, refused := range map[string]bool{
		`_ = strings.Contains(err.Error(), "later")`:                          true,
		`_ = strings.HasSuffix(status.Convert(err).Message(), later)`:         true,
		`_ = strings.HasPrefix(r.GetError().GetMessage(), "a")`:               true,
		`_, _, _ = strings.Cut(f.Message, "; ")`:                              true,
		`_ = strings.LastIndex(t.Causes[0], " (at ")`:                         true,
		`_ = strings.Contains(strings.ToLower(r.Detail), "a")`:                true,
		`_ = strings.Contains(fmt.Sprint(err), "a")`:                          true,
		`_ = strings.Contains(fmt.Sprintf("%v", r.Err), "a")`:                 true,
		`_ = strings.Contains("one two", err.Error())`:                        true,
		`_ = bytes.Contains([]byte(err.Error()), mark)`:                       true,
		`_ = slices.Contains(known, err.Error())`:                             true,
		`_ = err.Error() == "EOF"`:                                            true,
		`_ = eof != (err.Error())`:                                            true,
		`_ = err.Error()[:3] == "map"`:                                        true,
		`switch err.Error() { case "a": }`:                                    true,
		`_ = pattern.MatchString(err.Error())`:                                true,
		`_ = pattern().FindStringSubmatch(s.Problem)`:                         true,
		`_, _ = regexp.MatchString("a", err.Error())`:                         true,
		`fmt.Sscanf(err.Error(), "line %d", &n)`:                              true,
		`s := err.Error(); _ = strings.Contains(s, "a")`:                      true,
		`var s = "x" + e.Message; u := s; _ = u == "a"`:                       true,
		`for s := range strings.Lines(err.Error()) { _ = s == "a" }`:          true,
		`for _, s := range t.Causes { _ = s == "a" }`:                         true,
		`s, _, _ := strings.Cut(err.Error(), "\n"); _ = s == "a"`:             true,
		`f(func() bool { return strings.HasPrefix(g.Cause, "returned") })`:    true,
		`message := shorten(e); _ = strings.Contains(message, "a")`:           true,
		`_ = msg == "not terminated"`:                                         true,
		`h(1, err.Error()) }; func h(n int, s string) { _ = s == "a"`:         true,
		`h(err.Error(), name) }; func h(text, s string) { _ = s == "a"`:       false,
		`s := err.Error(); print(s) }; func h(s string) { _ = s == "a"`:       false,
		`_ = errors.Is(err, ErrLimit) && e.Code == api.Code_LIMIT`:            false,
		`_ = e.Message == "" || r.Error != nil || len(e.Message) == 3`:        false,
		`_, _, _ = strings.Cut(e.Message, "\n")`:                              false,
		`_ = strings.TrimSpace(err.Error())`:                                  false,
		`_ = strings.Contains(name, "a") || strings.Contains(e.Kind, "fail")`: false,
		`_ = fmt.Errorf("a: %s", e.Message)`:                                  false,
	} {
		lines := checkFiles(t, map[string]string{"a.go": "package a\nfunc g() {\n" + code + "\n}\n"})
		if (len(lines) > 0) != refused {
			t.Errorf("%s: got %q, want refused = %v", code, lines, refused)
		}
	}
}

func TestWhereErrorTextIsPermitted(t *testing.T) {
	code := func(function string) string {
		return "package a\nfunc " + function + "() { _ = err.Error() == `a` }\n"
	}
	lines := checkFiles(t, map[string]string{
		wordingFiles + "_a.go": code("g"),
		"tasks/a_test.go":      code("g"),
		"chaos/moved/a.go":     code("g"),
		"backup/excepted.go":   code("damaged"),
		"backup/other.go":      code("g"),
		"chaosx/a.go":          code("g"),
		"tasks/a.go":           code("damaged"),
	})
	var got []string
	for _, line := range lines {
		file, _, _ := strings.Cut(line, ":")
		got = append(got, file)
	}
	if want := []string{"backup/other.go", "chaosx/a.go", "tasks/a.go"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachTextExceptionIsNeeded(t *testing.T) {
	for exception := range textExceptions {
		folder, function, _ := strings.Cut(exception, ".")
		folder = filepath.Join("..", "..", folder)
		entries, err := os.ReadDir(folder)
		if err != nil {
			t.Fatal(err)
		}
		needs := func(entry os.DirEntry) bool {
			if filepath.Ext(entry.Name()) != ".go" || strings.HasSuffix(entry.Name(), "_test.go") {
				return false
			}
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(folder, entry.Name()), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(textMatches(file), func(m textMatch) bool { return m.function == function })
		}
		if !slices.ContainsFunc(entries, needs) {
			t.Errorf("%s matches no text; remove its exception", exception)
		}
	}
}
