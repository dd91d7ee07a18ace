package ns

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/records"
	"farm/internal/work/warning"
	"farm/tasks"
)

func (a *actions) setCommand() *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "set a variable of a namespace", UsageText: "farm set [flags] NS KEY JSON\nfarm set [flags] --in FILE NS KEY",
		Description: "KEY is the name of the variable. " + connect.SelectionHelp + " JSON may be - for standard input. An existing variable keeps its type and reads the JSON that farm get prints. " +
			"farm refuses a key that has no place, except in a file of --in, a table or JSON Lines. It also refuses to clear data about which the JSON says nothing. With --in the value comes from a file: a JSON value, an array of NumPy (.npy), or a list of the rows of a table or of " +
			"the lines of a text. A file is a text if its name ends in .txt, or if the variable is a list and the file is not JSON.",
		Flags: cmdline.ClientFlags(append(cmdline.DataFlags(records.Formats()),
			&cli.BoolFlag{Name: "strict", Usage: "also refuse the columns and keys of a file that the type of the variable does not have"},
			setIDFlag(),
			&cli.StringSliceFlag{Name: "in", Usage: "read the value from `FILE`; may be repeated", KeepSpace: true})...),
		Action: a.setAction,
	}
}

// setAction carries out "farm set". The value is an argument, a NumPy array, or data whose reading
// depends on the type of the existing variable.
func (a *actions) setAction(c *cli.Context) error {
	argCount := 3 // NS KEY JSON
	if c.IsSet("in") {
		argCount = 2
	}
	args, err := cmdline.WantArgs(c, argCount, argCount)
	if err != nil {
		return err
	}
	selection, key := args[0], args[1]
	value, err := a.valueFromArgs(c, args)
	if err != nil {
		return err
	}
	switch {
	case value.JSON != nil && value.Preview:
		fmt.Fprintf(a.io.JSONOut(), "%s\n", value.JSON)
		return nil
	case value.JSON != nil: // the value is the argument itself
		return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
			return a.runSet(ctx, conn, selection, key, c.String("id"), value, false /* isData */)
		})
	}
	switch array, err := value.ReadArray(c.Context, tasks.MaxItemBytes); {
	case err != nil:
		return err
	case array != nil: // a .npy file
		return a.setArray(c, &value.Reader, array, selection, key)
	}
	return a.withVariable(c, &value.Reader, selection, key, func(conn *connect.Connection, typ *records.Type) error {
		isPiped := !c.IsSet("in") && args[2] == records.Stdin
		value.ReadAs(typ)
		// Partial lets null and missing keys leave zeros, as in an argument. That also applies to
		// piped JSON, unless the variable is a list, for which the input can be records.
		value.Partial = value.Partial || (isPiped && datafile.ElementType(typ) == nil)
		if value.Preview {
			return value.RunPreview(c.Context)
		}
		if err := value.ReadFiles(c.Context); err != nil {
			return err
		}
		// Unlike a single JSON value, data can have keys for which the variable has no field.
		isData := c.IsSet("in") || (isPiped && value.HasRecords)
		err := a.runSet(c.Context, conn, selection, key, c.String("id"), value, isData)
		if isPiped && !isData && !value.Strict && errors.Is(err, tasks.ErrInvalid) {
			return fmt.Errorf("%w\nTo ignore the further keys of a data file, use farm set --in - NS KEY", err)
		}
		return err
	})
}

func setIDFlag() cli.Flag {
	return &cli.StringFlag{Name: "id", Usage: "set the variable only once under this `ID`, so that a script can start again. Another value is a conflict"}
}

// unusualKey matches the end of a key in JSON that encoding/json may not accept as the tag of a
// field.
var unusualKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:[^\pL\p{Nd}!#$%&()*+\-./:;<=>?@[\]^_{|}~ "][^"]*|\\"[^"]*)"\s*:`)
})

// valueFromArgs returns the value that the command line describes: its last argument, standard
// input, or the files of --in.
func (a *actions) valueFromArgs(c *cli.Context, args []string) (*datafile.Value, error) {
	value := datafile.NewValue(a.io, c.StringSlice("in"))
	if err := value.Configure("set", cmdline.DataSettings(c)); err != nil {
		return nil, err
	}
	if len(args) < 3 { // --in names the files
		return value, nil
	}
	text := args[2]
	if text == records.Stdin {
		value.Paths = []string{records.Stdin}
		return value, nil
	}
	if err := datafile.CheckJSON(text); err != nil {
		if st, err := os.Stat(text); err == nil && st.Mode().IsRegular() {
			return nil, usage.Errorf("%s is a file, not JSON: use --in %s to read it", console.QuoteStart(text), text)
		}
		return nil, err
	}
	// Simple JSON goes to the farm as it is. Other JSON passes through the reader of files, which
	// finds the field of an unusual key, and reports a null or a missing key that becomes 0.
	// With --preview, only an unusual key needs the reader. Invalid UTF-8 always goes as it is.
	mayLackValue := strings.Contains(text, "null") || strings.Contains(text, "{")
	needsReader := unusualKey().MatchString(text) || (mayLackValue && !value.Preview)
	if needsReader && utf8.ValidString(text) {
		value.UseArgument(text)
	} else {
		value.JSON = json.RawMessage(text)
	}
	return value, nil
}

// runSet sets a variable in all namespaces of a selection. isData permits keys that have no place
// in the variable.
func (a *actions) runSet(ctx context.Context, conn *connect.Connection, selection, key, id string, value *datafile.Value, isData bool) error {
	// With --id, a namespace skips a repeated change, and refuses another value. sets collects
	// these namespaces through the context of its method Gather.
	sets := &warning.NamedSets{ID: id, Variable: key}
	set := tasks.JSONSetter(value.JSON, isData && !value.Strict)
	err := a.changeTogether(sets.Gather(ctx), conn, selection, func(ctx context.Context, n *tasks.Namespace) error {
		err := set(ctx, n.WithID(id), key)
		if sets.Refuses(n.Name()) {
			return nil // reportSets reports all conflicts together
		}
		return err
	})
	return a.reportSets(sets, err)
}

// reportSets tells the user in which namespaces a set with --id was skipped or refused. err has the
// other failures. It returns the error of the command.
func (a *actions) reportSets(sets *warning.NamedSets, err error) error {
	if notice := sets.Notice(); notice != "" {
		a.io.Message("%s", notice)
	}
	conflict := sets.Conflict(tasks.ErrConflict)
	if err == nil {
		return conflict
	}
	if conflict != nil {
		a.io.Message("%v", conflict)
	}
	return err
}
