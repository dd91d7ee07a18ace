package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/internal/records"
	"farm/tasks"
)

func (a *app) setCommand() *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "set a variable of a namespace", UsageText: "farm set [flags] NS KEY JSON | --in FILE NS KEY",
		Description: "KEY is the name of the variable. " + nsHelp + " JSON may be - for standard input. An existing variable keeps its type and reads the value as Go's " +
			"encoding/json does. With --in the value comes from a file: a JSON value, or a list of the rows of a table or of " +
			"the lines of a text. A file is a text if its name ends in .txt, or if the variable is a list and the file is not JSON.",
		Flags: a.clientFlags(append(dataFlags(),
			&cli.BoolFlag{Name: "strict", Usage: "refuse fields that the type of the variable does not have"},
			&cli.StringSliceFlag{Name: "in", Usage: "read the value from `FILE`; may be repeated", KeepSpace: true})...),
		Action: func(c *cli.Context) error {
			n := 3
			if c.IsSet("in") {
				n = 2
			}
			args, err := wantArgs(c, n, n)
			if err != nil {
				return err
			}
			value, err := a.valueFromArgs(c, args)
			if err != nil {
				return err
			}
			switch {
			case value.json != nil && value.preview:
				fmt.Fprintf(a.io.jsonOut(), "%s\n", value.json)
				return nil
			case value.json != nil:
				return a.withFarm(c, func(ctx context.Context, conn *connection) error {
					return a.runSet(ctx, conn, args[0], args[1], value)
				})
			}
			return a.withVariable(c, &value.dataOptions, args[0], args[1], func(conn *connection, typ *records.Type) error {
				if value.readAs(typ); value.preview {
					return a.runPreview(c.Context, &value.dataOptions)
				}
				if err := a.readValue(c.Context, value); err != nil {
					return err
				}
				return a.runSet(c.Context, conn, args[0], args[1], value)
			})
		},
	}
}

// quoteStart returns the beginning of a text in quotes, for messages.
func quoteStart(s string) string {
	const most = 60
	if len(s) > most {
		return fmt.Sprintf("%q…", s[:most])
	}
	return fmt.Sprintf("%q", s)
}

// setValue is the value that "farm set" stores.
type setValue struct {
	dataOptions
	json   json.RawMessage // nil until the value is read
	isList bool            // the format or the number of files makes the value a list
	isText bool            // the name of the only file ends in .txt
}

// unusualKey matches the end of a key in JSON that encoding/json may not accept as the tag of a field.
var unusualKey = regexp.MustCompile(`(?:[^\pL\p{Nd}!#$%&()*+\-./:;<=>?@[\]^_{|}~ "][^"]*|\\"[^"]*)"\s*:`)

// valueFromArgs returns the value that the command line describes: its last argument, standard
// input, or the files of --in.
func (a *app) valueFromArgs(c *cli.Context, args []string) (*setValue, error) {
	v := &setValue{dataOptions: dataOptions{paths: c.StringSlice("in")}}
	if err := v.read("set", c); err != nil {
		return nil, err
	}
	if len(args) == 3 && args[2] != records.Stdin {
		if err := checkJSON(args[2]); err != nil {
			if st, err := os.Stat(args[2]); err == nil && st.Mode().IsRegular() {
				return nil, usageErrorf("%s is a file, not JSON: use --in %s to read it", quoteStart(args[2]), args[2])
			}
			return nil, err
		}
		if !unusualKey.MatchString(args[2]) {
			v.json = json.RawMessage(args[2])
			return v, nil
		}
		a.io.in = strings.NewReader(args[2]) // the reader of files knows the field of such a key
	}
	if len(args) == 3 {
		v.paths = []string{records.Stdin}
	}
	v.MaxRecord, v.Arrays = tasks.MaxSetBytes, records.ArraysWhole
	return v, nil
}

// readAs prepares the reading of the files for a variable of a type, which may be nil.
func (v *setValue) readAs(variable *records.Type) {
	v.isList, v.Type = v.holdsList(), elementType(variable)
	if v.isList {
		return
	}
	v.JSONType = variable
	// Without a sign that the user means a list, a text that is not JSON is a mistake.
	v.isText = records.IsTextName(v.paths[0])
	if v.Format == records.Auto && v.Type == nil && !v.isText && !v.DescribesTable() {
		v.Format = records.Lines
	}
}

// checkJSON returns an error that describes the first mistake in a JSON argument.
func checkJSON(text string) error {
	if json.Valid([]byte(text)) {
		return nil
	}
	if !strings.ContainsAny(text[:min(1, len(text))], `{["`) {
		return usageErrorf("%s is not JSON (text needs double quotes: '\"text\"')", quoteStart(text))
	}
	r, err := records.NewReader(strings.NewReader(text), records.Stdin, records.ReaderOptions{Format: records.Lines, MaxRecord: len(text)})
	for err == nil {
		_, err = r.Next()
	}
	var wrong *records.FileError
	if errors.As(err, &wrong) {
		return usageErrorf("the value %v", wrong.Err)
	}
	return usageErrorf("%s has more than one JSON value", quoteStart(text))
}

// readValue reads the value of v from its files.
func (a *app) readValue(ctx context.Context, v *setValue) error {
	list, err := a.sequence(ctx, &v.dataOptions, tasks.MaxSetBytes)
	if err != nil {
		return err
	}
	// The lines of a text can be JSON, such as numbers. A single value is the whole value, unless
	// it can only be an element.
	isElement := len(list) == 1 && v.Type != nil && list[0][0] != '[' && string(list[0]) != "null"
	switch {
	case v.isList, v.sawTable, v.isText && (len(list) != 1 || isElement):
		v.json = append(append([]byte{'['}, bytes.Join(rawBytes(list), []byte{','})...), ']')
	case len(list) != 1:
		return usageErrorf("set: the input has %d JSON values, not one; --format jsonl makes a list of them", len(list))
	default:
		v.json = list[0]
	}
	return nil
}

// runSet sets a variable in all namespaces of a selection.
func (a *app) runSet(ctx context.Context, conn *connection, selection, key string, v *setValue) error {
	return a.forEachNamespace(ctx, conn, selection, func(ctx context.Context, ns string) error {
		if v.Strict {
			return conn.Namespace(ns).SetJSONStrict(ctx, key, v.json)
		}
		return conn.Namespace(ns).SetJSON(ctx, key, v.json)
	})
}
