package task

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// "farm call" calls a method of a deployed program. It converts the words of the command line to
// JSON, and then submits the task as "farm submit --call" does. With --read there is no task: see
// call_read.go.

// callFlags are the flags of "farm submit" that "farm call" has too.
const callFlags = "id unique unique-while resume detach messages rounds store-every delay at deadline timeout retries backoff backoff-max keep queue key priority wait-for-room"

func (a *actions) callCommand() *cli.Command {
	var o submitOptions
	isSubmitOnly := func(f cli.Flag) bool { return !slices.Contains(strings.Fields(callFlags), f.Names()[0]) }
	flags := slices.DeleteFunc(append(o.flags(), o.stepFlags()...), isSubmitOnly)
	cmdline.Reword(flags, "timeout", ", and no limit for a command", "")
	read := &cli.BoolFlag{Name: "read", Usage: "run a method with the mark //farm:read at once, without a task"}
	return &cli.Command{
		Name: "call", Usage: "call a deployed method, and print its result", UsageText: "farm call [flags] NS METHOD [ARG...]",
		Description: "METHOD is a name such as Account.Pay. If the deployment names its type, Pay is enough. Give one ARG for each parameter. " +
			"A parameter of a string type gets its ARG exactly as it is. Every other ARG is JSON, such as 30, true or '{\"Seat\": 7}'. " +
			"If the method returns an error, farm prints it and exits with 1.\n\n" + readHelp + "\n\n" + connect.SelectionHelp,
		Flags: cmdline.ClientFlags(append(flags, read)...),
		Action: cmdline.Action(2, -1, func(c *cli.Context, args []string) error {
			selection, method, words := args[0], args[1], args[2:]
			if selection == "" {
				return usage.Errorf("call: the name of the namespace is empty")
			}
			if err := o.read(c); err != nil {
				return err
			}
			if c.Bool(read.Name) {
				if err := checkReadFlags(c, flags); err != nil {
					return err
				}
				return a.runRead(c.Context, &o, selection, method, words)
			}
			return a.runCall(c.Context, &o, selection, method, words)
		}),
	}
}

func (a *actions) runCall(ctx context.Context, o *submitOptions, selection, method string, words []string) error {
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	namespaces, err := selectNamespaces(ctx, conn, selection)
	if err != nil {
		return err
	}
	call, err := parseGroupCall(ctx, conn, namespaces, method, words)
	if err != nil {
		return err
	}
	o.Task.Namespace, o.Task.Call = selection, call.method
	if call.input != nil {
		o.Task.Inputs = []json.RawMessage{call.input}
	}
	if err := o.validate(); err != nil {
		return err
	}
	return a.submitLoaded(ctx, conn, work.Source{Name: string(kinds.Program)}, o)
}

// methodCall has the values that "farm submit" takes in --call and --json-input.
type methodCall struct {
	method string
	input  json.RawMessage // nil for a method without parameters
}

// selectNamespaces returns the namespaces of a selection or of a single name.
func selectNamespaces(ctx context.Context, conn *connect.Connection, selection string) ([]string, error) {
	if !tasks.IsSelection(selection) {
		return []string{selection}, nil
	}
	group, err := conn.Select(ctx, selection)
	if err != nil {
		return nil, err
	}
	return group.Names(), nil
}

// parseGroupCall converts the words of a call to JSON, with the signature of the deployed method.
// The namespaces can belong to several deployments, which must all give the same result.
func parseGroupCall(ctx context.Context, conn *connect.Connection, namespaces []string, method string, words []string) (call methodCall, err error) {
	namespaces = slices.Clone(namespaces)
	for len(namespaces) > 0 {
		deployment, err := conn.DeployedMethods(ctx, namespaces[0])
		if err != nil {
			return call, err
		}
		next, err := parseCall(deployment, method, words)
		if err != nil {
			return call, err
		}
		agrees := call.method == next.method && bytes.Equal(call.input, next.input)
		if call.method != "" && !agrees {
			return call, usage.Errorf("call: %s is another method in %s than in the namespaces before it: call them separately", method, namespaces[0])
		}
		call = next
		// The other namespaces of this deployment need no further request.
		namespaces = slices.DeleteFunc(namespaces[1:], func(name string) bool {
			matches, _ := path.Match(deployment.Pattern, name) // the star is the only special character of a pattern
			return matches
		})
	}
	return call, nil
}

// parseCall converts the words of a call to JSON. Only the signature decides whether a word is a
// string or JSON: 42 is a text for a parameter of the type string.
func parseCall(deployment *tasks.DeploymentInfo, method string, words []string) (call methodCall, err error) {
	if deployment.Type != "" && kinds.ReceiverOf(method) == "" {
		method = deployment.Type + "." + method
	}
	sig, isKnown := deployment.Signatures[method]
	if !isKnown {
		return call, fmt.Errorf("%w: the deployment %s has no method %s; it has %.1000s", tasks.ErrNotFound, deployment.Pattern, method, strings.Join(deployment.Methods, ", "))
	}
	// IsString and Nullable have one element for each parameter. fixed leaves out a variadic one.
	fixed := len(sig.IsString)
	if sig.Variadic {
		fixed--
	}
	areTooMany := len(words) > fixed && !sig.Variadic
	if len(words) < fixed || areTooMany {
		return call, usage.Errorf("call: the arguments do not fit %s%s: it takes %d, and the call has %d", method, sig.Text, fixed, len(words))
	}
	values := slices.Clone(words)
	for i, word := range words {
		if !utf8.ValidString(word) { // JSON would replace such bytes
			return call, usage.Errorf("call: argument %d is not valid UTF-8", i+1)
		}
		param := min(i, fixed) // all further words belong to the variadic parameter
		if sig.IsString[param] {
			quoted, _ := json.Marshal(word) // a string always has JSON
			values[i] = string(quoted)
		} else if err := datafile.CheckJSON(word); err != nil {
			return call, usage.Errorf("call: argument %d of %s%s: %v", i+1, method, sig.Text, err)
		} else if strings.TrimSpace(word) == "null" && !sig.Nullable[param] {
			// jq prints null for a missing field, and null would become 0
			return call, usage.Errorf("call: argument %d of %s%s cannot be null", i+1, method, sig.Text)
		}
	}
	if sig.Variadic {
		rest := jsonArray(values[fixed:])
		values = append(values[:fixed], rest)
	}
	// The input of a task is the only argument itself, or an array of several arguments.
	switch len(values) {
	case 0:
		return methodCall{method: method}, nil
	case 1:
		return methodCall{method: method, input: []byte(values[0])}, nil
	}
	return methodCall{method: method, input: []byte(jsonArray(values))}, nil
}

func jsonArray(values []string) string { return "[" + strings.Join(values, ",") + "]" }
