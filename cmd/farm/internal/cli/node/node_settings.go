package node

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/BurntSushi/toml"
	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/disk"
	"farm/internal/tables/scan"
)

// Each flag of "farm node" and "farm worker" can also come from an environment variable, or from
// the TOML file of --config. The command line is the strongest of these sources, and the file is
// the weakest. loadSettings turns the other two sources into flags, so later code reads only flags.

// settingPrefix returns the beginning of the environment variables of "farm node" or "farm worker".
// With the prefix FARM_ alone, --token would take the FARM_TOKEN of a client.
func settingPrefix(verb string) string { return "FARM_" + strings.ToUpper(verb) + "_" }

// maxSettingsBytes is the largest size of a settings file.
const maxSettingsBytes = 1 << 20

// serviceVariable matches the variables that Kubernetes sets for each service. They begin with
// a settingPrefix if a service has a name such as farm-node.
var serviceVariable = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_\w+)?)$`)
})

// alternativeFlags has the flags that exclude each other. If a stronger source, such as the command
// line, sets one of them, the others are ignored in weaker sources, such as the file.
var alternativeFlags = map[string][]string{"secret": {"token"}, "token-file": {"token"}, "token": {"secret", "token-file"}}

// setting is the value of a flag in the environment or in a file.
type setting struct {
	flag   cli.Flag
	values []string // one for each use of the flag
	origin string   // the variable, or the file and key
}

// loadSettings sets the flags that the command line lacks: first from the environment, and then
// from the file of --config. ignoredVars describes variables that name no flag. They do not prevent
// a start, because scripts can use such names for their own purposes.
func loadSettings(c *cli.Context, environment []string) (ignoredVars []error, err error) {
	flags := withoutFlags(c.Command.Flags, "help", "check")
	settings, ignoredVars := environmentSettings(settingPrefix(c.Command.Name), flags, environment)
	err = applySettings(c, settings)
	if !c.IsSet("config") {
		return ignoredVars, err
	}
	settings, fileErr := fileSettings(withoutFlags(flags, "config"), c.String("config"))
	return ignoredVars, errors.Join(err, fileErr, applySettings(c, settings))
}

func withoutFlags(flags []cli.Flag, names ...string) []cli.Flag {
	return slices.DeleteFunc(slices.Clone(flags), func(f cli.Flag) bool { return slices.Contains(names, f.Names()[0]) })
}

// findFlag returns the flag with a name or alias, or nil.
func findFlag(flags []cli.Flag, name string) cli.Flag {
	for _, f := range flags {
		if slices.Contains(f.Names(), name) {
			return f
		}
	}
	return nil
}

// unknownSetting returns the error for a name that no flag has. spell converts the name of a flag
// to its form in the source.
func unknownSetting(flags []cli.Flag, origin, name string, spell func(string) string) error {
	if similar := cmdline.SimilarFlag(flags, name); similar != "" {
		return usage.Errorf("%s is not a setting; did you mean %s?", origin, spell(similar))
	}
	return usage.Errorf("%s is not a setting", origin)
}

// environmentSettings returns the settings in the variables that begin with prefix, and an error
// for each such variable that names no flag.
func environmentSettings(prefix string, flags []cli.Flag, environment []string) (settings []setting, ignoredVars []error) {
	settingVariable := func(flag string) string { return prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_")) }
	for _, entry := range environment {
		variable, value, _ := strings.Cut(entry, "=")
		name, ok := strings.CutPrefix(variable, prefix)
		if !ok {
			continue
		}
		name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
		if f := findFlag(flags, name); f != nil {
			// Values that come from files often keep their line end.
			value = strings.TrimRight(value, "\r\n")
			settings = append(settings, setting{flag: f, values: []string{value}, origin: variable})
		} else if !serviceVariable().MatchString(variable) {
			ignoredVars = append(ignoredVars, unknownSetting(flags, variable, name, settingVariable))
		}
	}
	return settings, ignoredVars
}

// fileSettings returns the valid settings of a file, and an error for all others.
func fileSettings(flags []cli.Flag, path string) ([]setting, error) {
	table, err := readSettingsFile(path)
	if syntax, ok := errors.AsType[toml.ParseError](err); ok {
		return nil, usage.Errorf(`%s:%d: %s (a setting has the form name = "value")`, path, syntax.Position.Line, syntax.Message)
	} else if err != nil {
		return nil, usage.Errorf("--config: %v", err)
	}
	var settings []setting
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(table)) {
		setting := setting{flag: findFlag(flags, key), origin: path + ": " + key}
		if _, isTable := table[key].(map[string]any); isTable {
			errs = append(errs, usage.Errorf(`%s is a table, but settings have the form name = "value" or name = ["a", "b"]`, setting.origin))
		} else if setting.flag == nil {
			errs = append(errs, unknownSetting(flags, setting.origin, key, strings.ToLower))
		} else if setting.values, err = flagValues(setting.flag, table[key]); err != nil {
			errs = append(errs, usage.Errorf("%s %v", setting.origin, err))
		} else {
			settings = append(settings, setting)
		}
	}
	return settings, errors.Join(errs...)
}

func readSettingsFile(path string) (table map[string]any, err error) {
	b, err := disk.ReadFileOrPipe(path, maxSettingsBytes)
	if err != nil {
		return nil, err
	}
	_, err = toml.NewDecoder(scan.FromUTF16(bytes.NewReader(b))).Decode(&table)
	return table, err
}

// flagValues converts a TOML value to the texts that the flag would get on the command line.
func flagValues(f cli.Flag, value any) (texts []string, err error) {
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	for _, v := range list {
		if !fitsFlag(f, v) {
			return nil, errors.New("needs " + expectedValue(f))
		}
		texts = append(texts, fmt.Sprint(v))
	}
	switch f.(type) {
	case *cli.GenericFlag, *cli.StringSliceFlag: // these can be repeated
		return texts, nil
	}
	if isList && f.Names()[0] != "join" { // --join takes a list with commas
		return nil, errors.New("needs one value, not a list")
	}
	return []string{strings.Join(texts, ",")}, nil
}

// fitsFlag reports whether a flag can take a TOML value of this type. Flags for text take only
// text, because id = 1.10 would otherwise become "1.1".
func fitsFlag(f cli.Flag, value any) bool {
	_, needsText := f.(*cli.StringFlag)
	switch value.(type) {
	case string:
		return true
	case int64, float64, bool:
		return !needsText
	}
	return false
}

func expectedValue(f cli.Flag) string {
	switch f.(type) {
	case *cmdline.Duration:
		return `a duration such as "90s"`
	case *cli.BoolFlag:
		return "true or false"
	case *cli.IntFlag:
		return "a whole number"
	case *cli.Float64Flag:
		return "a number"
	}
	return "text in quotes"
}

// applySettings sets the flags of one source that no stronger source has set.
func applySettings(c *cli.Context, settings []setting) error {
	settings = slices.DeleteFunc(settings, func(s setting) bool {
		name := s.flag.Names()[0]
		return c.IsSet(name) || slices.ContainsFunc(alternativeFlags[name], c.IsSet)
	})
	var errs []error
	for _, s := range settings {
		errs = append(errs, s.apply(c))
	}
	return errors.Join(errs...)
}

// apply sets the flag. applySettings has dropped the flags of stronger sources, so a flag that is
// already set occurs twice in this source, for example under an alias.
func (s setting) apply(c *cli.Context) error {
	name := s.flag.Names()[0]
	if c.IsSet(name) {
		return usage.Errorf("%s sets --%s a second time", s.origin, name)
	}
	for _, value := range s.values {
		if err := c.Set(name, value); err != nil {
			if _, hasOwnMessage := s.flag.(*cli.GenericFlag); hasOwnMessage {
				return usage.Errorf("%s %v", s.origin, err)
			}
			return usage.Errorf("%s needs %s, not %q", s.origin, expectedValue(s.flag), value)
		}
	}
	return nil
}

// HideNodeSettings removes the variables of "farm node" from the environment of all other verbs.
// Otherwise the nodes of "farm dev" would inherit them, and could join the farm that they describe.
func HideNodeSettings(c *cli.Context) error {
	if c.Args().First() == "node" {
		return nil
	}
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, settingPrefix("node")) {
			if err := os.Unsetenv(name); err != nil {
				return err
			}
		}
	}
	return nil
}
