package argv

import (
	"strings"
	"testing"
)

func TestFolders(t *testing.T) {
	for line, want := range map[string]string{ // | separates arguments
		"convert|{}|thumbs/{/}":                           "a b/*,thumbs/*",
		"p|--out=x/y/{#}.txt|-o|qc|-o|{/.}|logs/|-B|test": "logs,qc,x/y/*",
		`sh|-c|p {/} >./o/"{/.}"/f 2>>'l/x';q ../a /b/c`:  "l/*,o/c/*",
		"sh|-c|cp -r in ./o && p {/} >o/f 2>l/f":          "l/*,o",
		"sh|-c|/bin/mkdir o && p {} >o/f":                 "",
	} {
		template, err := Parse(strings.Split(line, "|"), nil)
		if err != nil {
			t.Fatal(err)
		}
		folders, err := template.Folders([]byte(`"a b/c.d"`), 1)
		var got []string
		for _, f := range folders {
			got = append(got, f.Name+map[bool]string{true: "/*"}[f.IsParent])
		}
		if err != nil || strings.Join(got, ",") != want {
			t.Errorf("%s: %q, %v; want %q", line, got, err, want)
		}
	}
}
