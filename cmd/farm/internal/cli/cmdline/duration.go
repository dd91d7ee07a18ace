package cmdline

import (
	"flag"
	"time"

	"github.com/urfave/cli/v2"

	"farm/internal/work/taskopts"
)

// Duration is a cli.DurationFlag that also takes days, as in 7d or 1d12h.
type Duration struct{ cli.DurationFlag }

// DurationFlag returns a flag for a duration. The destination can be nil.
func DurationFlag(name, usage string, to *time.Duration) *Duration {
	return &Duration{cli.DurationFlag{Name: name, Usage: usage, Destination: to}}
}

// Apply implements cli.Flag.
func (f *Duration) Apply(set *flag.FlagSet) error {
	if err := f.DurationFlag.Apply(set); err != nil {
		return err
	}
	for _, name := range f.Names() {
		added := set.Lookup(name)
		added.Value = withDays{added.Value.(flag.Getter)}
	}
	return nil
}

// withDays wraps a duration of package flag. It converts days to hours, and passes an invalid text
// on unchanged, so that package flag reports the mistake.
type withDays struct{ flag.Getter }

func (v withDays) Set(text string) error {
	if d, err := taskopts.ParseDuration(text); err == nil {
		text = d.String()
	}
	return v.Getter.Set(text)
}

// String also accepts the zero value, as flag.Value demands.
func (v withDays) String() string {
	if v.Getter == nil {
		return ""
	}
	return v.Getter.String()
}
