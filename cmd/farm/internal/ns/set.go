package ns

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/datafile"
	"farm/internal/records"
	"farm/tasks"
)

func (a *actions) setCommand() *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "set a variable of a namespace", UsageText: "farm set [flags] NS KEY JSON | --in FILE NS KEY",
		Description: "KEY is the name of the variable. " + connect.SelectionHelp + " JSON may be - for standard input. An existing variable keeps its type and reads the value as Go's " +
			"encoding/json does. With --in the value comes from a file: a JSON value, or a list of the rows of a table or of " +
			"the lines of a text. A file is a text if its name ends in .txt, or if the variable is a list and the file is not JSON.",
		Flags: cmdline.ClientFlags(append(datafile.DataFlags(),
			&cli.BoolFlag{Name: "strict", Usage: "refuse fields that the type of the variable does not have"},
			&cli.StringSliceFlag{Name: "in", Usage: "read the value from `FILE`; may be repeated", KeepSpace: true})...),
		Action: func(c *cli.Context) error {
			n := 3
			if c.IsSet("in") {
				n = 2
			}
			args, err := cmdline.WantArgs(c, n, n)
			if err != nil {
				return err
			}
			value, err := a.valueFromArgs(c, args)
			if err != nil {
				return err
			}
			switch {
			case value.json != nil && value.Preview:
				fmt.Fprintf(a.io.JSONOut(), "%s\n", value.json)
				return nil
			case value.json != nil:
				return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
					return a.runSet(ctx, conn, args[0], args[1], value)
				})
			}
			return a.withVariable(c, &value.Reader, args[0], args[1], func(conn *connect.Connection, typ *records.Type) error {
				if value.readAs(typ); value.Preview {
					return value.RunPreview(c.Context)
				}
				if err := value.readValue(c.Context); err != nil {
					return err
				}
				return a.runSet(c.Context, conn, args[0], args[1], value)
			})
		},
	}
}

// setValue is the value that "farm set" stores.
type setValue struct {
	datafile.Reader
	json   json.RawMessage // nil until the value is read
	isList bool            // the format or the number of files makes the value a list
	isText bool            // the name of the only file ends in .txt
}

// unusualKey matches the end of a key in JSON that encoding/json may not accept as the tag of a field.
var unusualKey = regexp.MustCompile(`(?:[^\pL\p{Nd}!#$%&()*+\-./:;<=>?@[\]^_{|}~ "][^"]*|\\"[^"]*)"\s*:`)

// valueFromArgs returns the value that the command line describes: its last argument, standard
// input, or the files of --in.
func (a *actions) valueFromArgs(c *cli.Context, args []string) (*setValue, error) {
	v := &setValue{Reader: datafile.Reader{Streams: a.io, Paths: c.StringSlice("in")}}
	if err := v.Read("set", c); err != nil {
		return nil, err
	}
	if len(args) == 3 && args[2] != records.Stdin {
		if err := datafile.CheckJSON(args[2]); err != nil {
			if st, err := os.Stat(args[2]); err == nil && st.Mode().IsRegular() {
				return nil, cmdline.UsageErrorf("%s is a file, not JSON: use --in %s to read it", console.QuoteStart(args[2]), args[2])
			}
			return nil, err
		}
		if !unusualKey.MatchString(args[2]) {
			v.json = json.RawMessage(args[2])
			return v, nil
		}
		a.io.In = strings.NewReader(args[2]) // the reader of files knows the field of such a key
	}
	if len(args) == 3 {
		v.Paths = []string{records.Stdin}
	}
	v.MaxRecord, v.Arrays = tasks.MaxSetBytes, records.ArraysWhole
	return v, nil
}

// readAs prepares the reading of the files for a variable of a type, which may be nil.
func (v *setValue) readAs(variable *records.Type) {
	v.isList, v.Type = v.HoldsList(), elementType(variable)
	if v.isList {
		return
	}
	v.JSONType = variable
	// Without a sign that the user means a list, a text that is not JSON is a mistake.
	v.isText = records.IsTextName(v.Paths[0])
	if v.Format == records.Auto && v.Type == nil && !v.isText && !v.DescribesTable() {
		v.Format = records.Lines
	}
}

// readValue reads the value of v from its files.
func (v *setValue) readValue(ctx context.Context) error {
	list, err := v.Sequence(ctx, tasks.MaxSetBytes)
	if err != nil {
		return err
	}
	// The lines of a text can be JSON, such as numbers. A single value is the whole value, unless
	// it can only be an element.
	isElement := len(list) == 1 && v.Type != nil && list[0][0] != '[' && string(list[0]) != "null"
	switch {
	case v.isList, v.SawTable, v.isText && (len(list) != 1 || isElement):
		v.json = append(append([]byte{'['}, bytes.Join(rawBytes(list), []byte{','})...), ']')
	case len(list) != 1:
		return cmdline.UsageErrorf("set: the input has %d JSON values, not one; --format jsonl makes a list of them", len(list))
	default:
		v.json = list[0]
	}
	return nil
}

// runSet sets a variable in all namespaces of a selection.
func (a *actions) runSet(ctx context.Context, conn *connect.Connection, selection, key string, v *setValue) error {
	return a.forEachNamespace(ctx, conn, selection, func(ctx context.Context, ns string) error {
		if v.Strict {
			return conn.Namespace(ns).SetJSONStrict(ctx, key, v.json)
		}
		return conn.Namespace(ns).SetJSON(ctx, key, v.json)
	})
}

func rawBytes(list []json.RawMessage) [][]byte {
	out := make([][]byte, len(list))
	for i, j := range list {
		out[i] = j
	}
	return out
}
