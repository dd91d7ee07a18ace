package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
)

// loadedSettings returns the flags of "farm node" after loadSettings. file is the content of the
// settings file, and environment and args have words with spaces between them.
func loadedSettings(t *testing.T, file, environment, args string) (c *cli.Context, ignored []error, err error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "node.toml")
	os.WriteFile(path, []byte(file), 0o600)
	command := (&actions{}).nodeCommand(nil)
	command.Action = func(parsed *cli.Context) error {
		c = parsed
		ignored, err = loadSettings(c, append(strings.Split(environment, " "), "FARM_NODE_CONFIG="+path))
		return nil
	}
	if err := (&cli.App{Commands: []*cli.Command{command}}).Run(strings.Fields("farm node " + args)); err != nil {
		t.Fatal(err)
	}
	return c, ignored, err
}

func TestSettingsSources(t *testing.T) {
	for _, c := range []struct{ name, file, environment, args, flag, want string }{
		{"file", "slots = 1", "", "", "slots", "1"},
		{"variable over file", "slots = 1", "FARM_NODE_SLOTS=2", "", "slots", "2"},
		{"flag over both", "slots = 1", "FARM_NODE_SLOTS=2", "--slots 3", "slots", "3"},
		{"list", `join = ["a:1", "b:1"]`, "", "", "join", "a:1,b:1"},
		{"empty variable", `join = "a:1"`, "FARM_NODE_JOIN=", "", "join", ""},
		{"alias in the file", `token-file = "f"`, "", "", "secret", "f"},
		{"alias as a flag", `secret = "f"`, "", "--token-file g", "secret", "g"},
		{"token over secret", `secret = "f"`, "FARM_NODE_TOKEN=t", "", "secret", ""},
		{"token of a client", "", "FARM_TOKEN=t", "", "token", ""},
		{"line end", "", "FARM_NODE_ID=a\r\n", "", "id", "a"},
		{"BOM and CRLF", "\xef\xbb\xbfid = 'a'\r\n# b\r\n", "", "", "id", "a"},
		{"UTF-16", "\xff\xfei\x00d\x00=\x00'\x00a\x00'\x00\r\x00\n\x00", "", "", "id", "a"},
		{"Kubernetes", "id = 'a'", "FARM_PORT=x FARM_NODE_PORT=x FARM_NODE_SERVICE_HOST=x FARM_NODE_SERVICE_PORT_API=x FARM_NODE_0_PORT_7401_TCP_ADDR=x", "", "id", "a"},
	} {
		flags, ignored, err := loadedSettings(t, c.file, c.environment, c.args)
		if got := flags.String(c.flag); got != c.want || ignored != nil || err != nil {
			t.Errorf("%s: got %q, want %q; %v, %v", c.name, got, c.want, ignored, err)
		}
	}
}

func TestSettingsCoverAllFlags(t *testing.T) {
	for _, f := range withoutFlags((&actions{}).nodeCommand(nil).Flags, "config", "check") {
		name, value := f.Names()[0], "1"
		if _, ok := f.(*cmdline.Duration); ok {
			value = "1s"
		}
		if other, ok := map[string]string{"label": "a=b", "memory": "1GiB", "own-memory": "1GiB", "cache-size": "1GiB", "folder-size": "1GiB", "resource": "gpu=1"}[name]; ok {
			value = other
		}
		for file, environment := range map[string]string{fmt.Sprintf("%s = %q", name, value): "", "": "FARM_NODE_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value} {
			if flags, _, err := loadedSettings(t, file, environment, ""); err != nil || !flags.IsSet(name) {
				t.Errorf("%s%s has no effect: %v", file, environment, err)
			}
		}
	}
}

func TestSettingsWithMistakes(t *testing.T) {
	for file, want := range map[string]string{
		"bootstrap_expect = 3":       "node.toml: bootstrap_expect is not a setting; did you mean bootstrap-expect?",
		"SECRET = 'f'":               "did you mean secret?",
		"check = true":               "check is not a setting",
		"config = 'other'":           "config is not a setting",
		"\nlisten = 127.0.0.1:7401":  "node.toml:2: ",
		"id = 'a'\nid = 'b'":         "node.toml:2: ",
		"[node]\nid = 'a'":           "node is a table",
		"id = 1.10":                  "id needs text in quotes",
		"data = ['a', 'b']":          "data needs one value",
		"join = [['a:1']]":           "join needs text in quotes",
		"a = 1\nslots = 1.5":         `slots needs a whole number, not "1.5"`,
		"snapshot-every = 20":        "snapshot-every needs a duration",
		"label = ['a=1', 'a=2']":     "label a occurs twice",
		"secret='a'\ntoken-file='b'": "token-file sets --secret a second time",

		strings.Repeat("#", maxSettingsBytes+1): "has more than 1048576 bytes",
	} {
		if _, _, err := loadedSettings(t, file, "", ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", file, err, want)
		}
	}
}
