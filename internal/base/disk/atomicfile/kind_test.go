package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"farm/internal/credential"
)

func TestOutputReplacesOnlyItsOwnKind(t *testing.T) {
	encoder, _ := zstd.NewWriter(nil)
	compress := func(s string) string { return string(encoder.EncodeAll([]byte(s), nil)) }
	token, dir := credential.NewFounder().Text(), t.TempDir()
	for _, c := range []struct {
		name, content string
		kind          Kind
	}{
		{"LOCK", "", ""},
		{"rows.csv", "a,b\n1,2\n", Data},
		{"utf16.csv", "\xff\xfea\x00\n\x00", Data},
		{"texts.jsonl", "\"-----BEGIN HERE\"\n\"farm1-x\"\n", Data},
		{"rows.jsonl.zst", compress("1\n"), Data},
		{"rows.gz", "\x1f\x8b\x08\x00", Data},
		{"u.npy", "\x93NUMPY\x01\x00", Data},
		{"cluster.json", "{}", Data},
		{"plain", compress("farmback\x01\x00"), Backup},
		{"encrypted", "age-encryption.org/v1\n-> X25519 abc\n", Backup},
		{"export", "farmname\x01", Export},
		{"secret", token + "\n", secret},
		{"env", "A=1\nFARM_TOKEN=" + token, secret},
		{"notepad.txt", "\xff\xfe" + strings.Join(strings.Split(token, ""), "\x00"), secret},
		{"identity", "# public key: age1x\nAGE-SECRET-KEY-1X\n", secret},
		{"protected", "age-encryption.org/v1\n-> scrypt abc 18\n", secret},
		{"backup.pub", "age1" + strings.Repeat("q", 58) + "\n", secret},
		{"tls", "-----BEGIN PRIVATE KEY-----\n", secret},
		{"node.key", "twenty random bytes.", secret},
		{"node.json", `{"format":1}`, nodeData},
		{"state.db", "\x00\x00", nodeData},
		{"node.toml", "data = 'x'", settings},
		{"square.go", "func square()", program},
		{"farm", "\x7fELF\x02", program},
		{"photo", "\x89PNG\r\n\x1a\n\x00", unknown},
	} {
		path, link := filepath.Join(dir, c.name), filepath.Join(t.TempDir(), "link")
		if err := errors.Join(os.WriteFile(path, []byte(c.content), 0o600), os.Symlink(path, link)); err != nil {
			t.Fatal(err)
		}
		for _, output := range []Kind{Data, Backup, Export} {
			for _, name := range []string{path, link} {
				f, err := output.Create(name, 0o600)
				if err == nil {
					f.Discard()
				}
				refusal, refused := errors.AsType[*KindError](err)
				if allowed := c.content == "" || c.kind == output; allowed && err != nil || !allowed && (!refused || refusal.Found != c.kind) {
					t.Errorf("%s over %s, which has %s: %v", output, c.name, c.kind, err)
				}
			}
		}
	}
}
