// Package cmdline has what all commands share: flags, checks of arguments, and the errors that
// decide the exit code. It never connects to a farm.
package cmdline

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/internal/work/taskopts"
)

// Dashed returns the name of a flag with its dashes.
func Dashed(name string) string { return strings.Repeat("-", min(len(name), 2)) + name }

// Setter is the value of a flag that must be converted. It stores the value of the text, or
// returns an error that continues the sentence "--flag text …".
type Setter func(text string) error

// Set stores the value of text.
func (s Setter) Set(text string) error { return s(text) }

// String returns "", so that the help names no default.
func (s Setter) String() string { return "" }

// ListFlag returns a flag that can be repeated and that can have several values with commas,
// such as --after a,b. It passes all values so far to set.
func ListFlag(name, usage string, set func(all []string) error) cli.Flag {
	var all []string
	return &cli.GenericFlag{Name: name, Usage: usage, Value: Setter(func(text string) error {
		for value := range strings.SplitSeq(text, ",") {
			all = append(all, strings.TrimSpace(value))
		}
		return set(all)
	})}
}

// LabelFlag returns --label, which takes KEY=VALUE and can be repeated.
func LabelFlag(usage string, to *map[string]string) cli.Flag {
	return ListFlag("label", usage, func(all []string) (err error) {
		*to, err = kinds.ParseLabels(all)
		return notValid(err)
	})
}

// notValid returns the error of a Setter for the error of a parser, which can be nil.
func notValid(err error) error {
	if err != nil {
		return fmt.Errorf("is not valid: %w", err)
	}
	return nil
}

// OptionFlags returns the flags of taskopts.Table for the options that a struct has. task points to
// the struct, a tasks.Task or tasks.Map. The flags set its fields.
func OptionFlags(task any) (flags []cli.Flag) {
	fields := reflect.ValueOf(task).Elem()
	for _, option := range taskopts.Table {
		f := fields.FieldByName(option.Name)
		if !f.IsValid() || option.Help == "" { // the struct lacks the option, or it has no flag
			continue
		}
		switch to := f.Addr().Interface().(type) {
		case *time.Duration:
			durationFlag := DurationFlag(option.Flag, option.Help, to)
			if option.Name == "Backoff" {
				durationFlag.Action = setBackoff(to)
			}
			flags = append(flags, durationFlag)
		case *int:
			flags = append(flags, numberFlag(option, to))
		case *string:
			flags = append(flags, &cli.StringFlag{Name: option.Flag, Usage: option.Help, Destination: to})
		case *map[string]string:
			flags = append(flags, LabelFlag(option.Help, to))
		case *int64: // a size in bytes
			flags = append(flags, &cli.GenericFlag{Name: option.Flag, Usage: option.Help, Value: Setter(func(text string) (err error) {
				*to, err = resources.ParseSize(text)
				return notValid(err)
			})})
		case *map[string]int: // counted resources
			flags = append(flags, ListFlag(option.Flag, option.Help, func(all []string) error {
				counted, err := resources.ParseCounted(all)
				*to = taskopts.Counts[int](counted)
				return notValid(err)
			}))
		}
	}
	return flags
}

// numberFlag returns the flag of an option that is a number. FailAfterLosses has a parser of its
// own.
func numberFlag(o taskopts.Option, to *int) cli.Flag {
	if o.Name != "FailAfterLosses" {
		return &cli.IntFlag{Name: o.Flag, Usage: o.Help, Destination: to}
	}
	return &cli.GenericFlag{Name: o.Flag, Usage: o.Help, Value: Setter(func(text string) (err error) {
		*to, err = taskopts.ParseLossLimit(text)
		return notValid(err)
	})}
}

// setBackoff corrects the value of --backoff. In package tasks, 0 means the default, and a negative
// number means no wait.
func setBackoff(to *time.Duration) func(*cli.Context, time.Duration) error {
	return func(*cli.Context, time.Duration) error {
		if *to < 0 {
			return usage.Errorf("--backoff cannot be negative")
		}
		if *to == 0 {
			*to = -1 // the user has asked for no wait
		}
		return nil
	}
}

// Reword replaces a part of the help of the flag with this name, for a verb in which it has another
// meaning.
func Reword(flags []cli.Flag, name, old, replacement string) {
	for _, f := range flags {
		if f.Names()[0] == name {
			usage := reflect.ValueOf(f).Elem().FieldByName("Usage")
			usage.SetString(strings.Replace(usage.String(), old, replacement, 1))
		}
	}
}

// CheckOptions returns a usage error if an option in a struct is outside its limits. task points to
// the struct, as for OptionFlags.
func CheckOptions(verb string, task any) error {
	wrong, ok := errors.AsType[*taskopts.Error](taskopts.CheckLimits(task))
	if !ok {
		return nil
	}
	i := slices.IndexFunc(taskopts.Table, func(o taskopts.Option) bool { return o.Name == wrong.Option })
	return usage.Errorf("%s: --%s: %s", verb, taskopts.Table[i].Flag, wrong.Reason)
}

// FlagText returns the line of a flag in a help text. Unlike the text of package cli, it names no
// default for numbers whose default is 0.
func FlagText(f cli.Flag) string {
	doc, ok := f.(cli.DocGenerationFlag)
	if !ok {
		return ""
	}
	names := make([]string, len(f.Names()))
	for i, name := range f.Names() {
		names[i] = Dashed(name)
	}
	text, usage := strings.Join(names, ", "), doc.GetUsage()
	// The word in backquotes names the value of the flag.
	if parts := strings.SplitN(usage, "`", 3); len(parts) == 3 && doc.TakesValue() {
		before, valueName, after := parts[0], parts[1], parts[2]
		text += " " + valueName
		usage = before + valueName + after
	} else if doc.TakesValue() {
		text += " N"
	}
	zeroTexts := []string{"", "0", "0s", "false", `""`}
	if d := doc.GetDefaultText(); !slices.Contains(zeroTexts, d) {
		usage += " (default: " + strings.Trim(d, `"`) + ")"
	}
	if env := doc.GetEnvVars(); len(env) > 0 {
		usage += " [$" + strings.Join(env, ", $") + "]"
	}
	return text + "\t" + usage
}

// invalidValueMessage matches the error of package flag for a value that a flag refuses.
var invalidValueMessage = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)^invalid value (".*") for flag -(\S+): (.*)$`)
})

// otherSpellings has flags that users know from other commands and programs, with the flag that
// they mean.
var otherSpellings = map[string]string{
	"gpu": "--resource gpu=N", "gpus": "--resource gpu=N", "mem": "--memory", "cores": "--cpus", "addr": "--join",
	"namespace": "--ns", "output": "--out", "input": "--in",
}

// concurrencyFlag matches the flags with which other programs limit their processes.
var concurrencyFlag = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(P[0-9]*|j[-+].*|max-procs|parallel|concurrency)$`)
})

// FlagError returns the error for wrong flags of a verb. verbs has all verbs of farm, and err is
// the error of the flag parser.
func FlagError(path string, flags []cli.Flag, verbs []*cli.Command, err error) error {
	if m := invalidValueMessage().FindStringSubmatch(err.Error()); m != nil {
		value, name, reason := m[1], m[2], m[3]
		if reason == "parse error" { // package flag says no more
			reason = explainParseError(flags, name, value)
		}
		return usage.Errorf("%s: %s %s %s", path, Dashed(name), value, reason)
	}
	name, isUnknownFlag := strings.CutPrefix(err.Error(), "flag provided but not defined: -")
	if !isUnknownFlag {
		return usage.Errorf("%s: %v", path, err)
	}
	name = strings.TrimLeft(name, "-")
	return usage.Errorf("%s has no flag %s%s", path, Dashed(name), unknownFlagHint(flags, verbs, name))
}

// explainParseError says what is wrong with the quoted value of a flag for a number or a duration.
func explainParseError(flags []cli.Flag, name, value string) string {
	for _, f := range flags {
		if _, isDuration := f.(*Duration); isDuration && f.Names()[0] == name {
			return "is not a duration such as 90s, 1h30m or 7d"
		}
	}
	if _, err := strconv.ParseFloat(strings.Trim(value, `"`), 64); err == nil {
		return "is not a whole number in the permitted range"
	}
	return "is not a number"
}

// unknownFlagHint guesses what the user meant by a name that is not among the flags, or returns "".
func unknownFlagHint(flags []cli.Flag, verbs []*cli.Command, name string) string {
	hasFlag := func(dashed string) bool {
		return slices.ContainsFunc(flags, func(f cli.Flag) bool { return Dashed(f.Names()[0]) == dashed })
	}
	if concurrencyFlag().MatchString(name) && hasFlag("--jobs") {
		return "; -j N runs at most N inputs at once"
	}
	if meant, _, _ := strings.Cut(otherSpellings[name], " "); hasFlag(meant) {
		return fmt.Sprintf("; did you mean %s?", otherSpellings[name])
	}
	if similar := SimilarFlag(flags, name); similar != "" {
		return fmt.Sprintf("; did you mean %s?", Dashed(similar))
	}
	return verbsWithFlagHint(verbs, name)
}

// ClientFlags returns the given flags together with those that most client commands have: --addr,
// --json and -o.
func ClientFlags(more ...cli.Flag) []cli.Flag {
	return append(AddrFlags(more...), JSONFlags()...)
}

// AddrFlags returns the given flags together with --addr, for commands without --json.
func AddrFlags(more ...cli.Flag) []cli.Flag { return append(more, AddrFlag()) }

// JSONFlags returns --json and -o.
func JSONFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "json", Usage: "print JSON, one object per line"},
		&cli.StringFlag{Name: "o", Usage: "print each object through the Go `TEMPLATE`, which uses the field names of --json"},
	}
}

// AddrEnv is the environment variable that replaces --addr.
const AddrEnv = "FARM_ADDR"

// AddrFlag returns --addr.
func AddrFlag() cli.Flag {
	return &cli.StringFlag{Name: "addr", Usage: "connect to the nodes at `ADDRESSES`, separated by commas; one is enough", EnvVars: []string{AddrEnv}}
}
