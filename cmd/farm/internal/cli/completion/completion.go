// Package completion completes command lines for shells. It never starts a farm.
//
// "farm completion" prints a script, which calls the hidden "farm __complete" at each Tab. That
// command finds out what the last word is: a verb, a flag, the value of a flag, or an argument.
// Tables give each value and argument a kind, such as "ns" or "job". The words of a kind are either
// fixed, or come from the running farm.
package completion

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/manual"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
	tree func() *cli.App
}

// Commands returns the commands of this package. tree returns the complete command line.
func Commands(streams *console.Streams, farm *connect.Connector, tree func() *cli.App) []*cli.Command {
	a := &actions{streams, farm, tree}
	return []*cli.Command{a.completionCommand(), a.completeCommand()}
}

// CompleteTimeout limits the time for one completion.
const CompleteTimeout = 500 * time.Millisecond

// maxCompletions is the largest number of tasks or jobs that a completion offers.
const maxCompletions = 100

// completionScripts connect the completion of each shell to "farm __complete". If this
// command prints nothing, the shell offers files.
var completionScripts = map[string]string{
	"bash": `# farm completion for bash: source <(farm completion bash)
_farm() {
    local line word last words=()
    for word in "${COMP_WORDS[@]:1:COMP_CWORD}"; do # bash splits IDs at : and @
        if [[ -n $last && ($word == [:@]* || $last == *[:@]) ]]; then
            last+=$word
            words[${#words[@]}-1]=$last
        else
            last=$word
            words+=("$word")
        fi
    done
    local kept=${last%"${2-$last}"}
    COMPREPLY=()
    while IFS= read -r line; do
        line=${line%%$'\t'*}
        COMPREPLY+=("${line#"$kept"}")
    done < <("${COMP_WORDS[0]}" __complete -- "${words[@]}" 2>/dev/null)
}
complete -o default -F _farm farm
`,
	"zsh": `#compdef farm
# farm completion for zsh: source <(farm completion zsh)
_farm() {
    local line
    local -a found
    while IFS= read -r line; do
        local name=${line%%$'\t'*}
        found+=("${name//:/\\:}:${line#*$'\t'}")
    done < <("${words[1]}" __complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)
    if (( ${#found} )); then
        _describe farm found
    else
        _files
    fi
}
if [ "$funcstack[1]" = _farm ]; then _farm "$@"; else compdef _farm farm; fi
`,
	"fish": `# farm completion for fish: farm completion fish | source
function __farm_complete
    set -l words (commandline -opc)
    set -l found ($words[1] __complete -- $words[2..] (commandline -ct) 2>/dev/null)
    if test (count $found) -gt 0
        printf '%s\n' $found
    else
        __fish_complete_path (commandline -ct)
    end
end
complete -c farm -f -a '(__farm_complete)'
`,
}

func (a *actions) completionCommand() *cli.Command {
	shells := strings.Join(slices.Sorted(maps.Keys(completionScripts)), ", ")
	return &cli.Command{
		Name: "completion", Usage: "print a script with which a shell completes farm's command lines", UsageText: "farm completion SHELL",
		Description: "SHELL is one of " + shells + ". The script completes verbs and flags. While a farm is running, it also completes the names of namespaces, " +
			"variables, methods, tasks, jobs and nodes.",
		Action: cmdline.Action(1, 1, func(c *cli.Context, args []string) error {
			script, ok := completionScripts[args[0]]
			if !ok {
				return usage.Errorf("completion: %q is not one of %s", args[0], shells)
			}
			fmt.Fprint(a.io.Out, script)
			return nil
		}),
	}
}

// completeCommand returns the hidden command that the scripts call. Its arguments are the
// words after "farm", and it completes the last one.
func (a *actions) completeCommand() *cli.Command {
	return &cli.Command{
		Name: "__complete", Hidden: true, SkipFlagParsing: true,
		Action: func(c *cli.Context) error {
			words := c.Args().Slice()
			if len(words) > 0 && words[0] == "--" {
				words = words[1:]
			}
			if len(words) == 0 {
				words = []string{""}
			}
			ctx, cancel := context.WithTimeout(c.Context, CompleteTimeout)
			defer cancel()
			for _, proposal := range a.completions(ctx, c.App.Commands, words) {
				fmt.Fprintf(a.io.Out, "%s\t%s\n", proposal.text, present.Visible(proposal.about))
			}
			return nil
		},
	}
}

// completion is one proposal with its description.
type completion struct{ text, about string }

// argKinds has the kinds of arguments of each verb. The last kind also applies to all later
// arguments. For "" and for missing verbs the shell offers files.
var argKinds = map[string][]string{
	"exec": {"ns", ""}, "repl": {"ns", ""}, "set": {"ns", "key", ""}, "get": {"ns", "key", ""}, "remove": {"ns", "key", ""},
	"call":    {"ns", "deployed method", ""},
	"scatter": {"ns", "key", ""}, "gather": {"ns", "key", ""},
	"ns list": {"ns"}, "ns show": {"ns"}, "ns remove": {"ns"}, "ns history": {"ns"}, "ns restore": {"ns"}, "ns undo": {"ns"}, "ns fork": {"ns", ""}, "ns export": {"ns", ""},
	"task show": {"task"}, "task cancel": {"task"}, "task wait": {"task"}, "task retry": {"task"}, "task remove": {"task"}, "logs": {"task"},
	"cron show": {"cron"}, "cron pause": {"cron"}, "cron resume": {"cron"}, "cron remove": {"cron"}, "cron run-now": {"cron"}, "cron hand-over": {"cron"},
	"deployment show": {"deployment"}, "deployment rollback": {"deployment"}, "deployment remove": {"deployment"},
	"job show": {"job"}, "job wait": {"job"}, "job results": {"job"}, "job failures": {"job"}, "job retry": {"job"}, "job cancel": {"job"}, "job remove": {"job"},
	"queue show": {"queue"}, "queue pause": {"queue"}, "queue resume": {"queue"}, "queue set": {"queue"},
	"node remove": {"node"}, "node drain": {"node"}, "worker drain": {"worker"}, "worker stop": {"worker"}, "completion": {"shell"}, "help": {"verb"}, "example": {"example"},
}

// flagKinds has the kind of each flag's value. The key is the name of the flag, or the path of a
// verb and the name if verbs differ.
var flagKinds = map[string]string{
	"ns": "ns", "job": "job", "parent": "task", "queue": "queue", "unique-while": "while",
	"engine": "engine", "handler": "handler", "after": "task", "from": "job", "from-all": "job",
	"log-store": "log store", "log-level": "log level", "log-format": "log format", "format": "format",
	"separator": "separator", "arch": "arch", "use": "grant",
	"submit label": "label", "cron add label": "label", "task list label": "label",
	"task retry label": "label", "task remove label": "label", "task cancel label": "label",
	"deploy label":    "label",
	"task list state": "task state", "task retry state": "parked state",
	"task remove state": "final state", "task cancel state": "live state",
	"job list state": "job state", "map format": "job format", "run format": "job format",
	"run after": "job", "map after": "job", "cron add catch-up": "catch up", "deploy ns": "deployment",
}

// fixedWords has the kinds whose words never change.
var fixedWords = map[string][]string{
	"shell":        slices.Sorted(maps.Keys(completionScripts)),
	"task state":   {"queued", "running", "succeeded", "failed", "cancelled", "retrying", "unheard", "unconfirmed"},
	"catch up":     {"none", "one", "all"},
	"parked state": {"failed", "cancelled"},
	"final state":  {"failed", "cancelled", "succeeded"},
	"live state":   {"queued", "running"},
	"engine":       {"vm", "yaegi"},
	"job state":    view.JobStates,
	"log store":    {"wal", "boltdb"},
	"log level":    {"debug", "info", "warn", "error"},
	"log format":   {"text", "json"},
	"example":      manual.ExampleNames(),
	"while":        {"queued", "running"},
	"format":       records.Formats(),
	"job format":   records.RecordFormats(),
	"separator":    {"tab"},
	"arch":         kinds.Architectures,
}

// completions returns the proposals for the last word.
func (a *actions) completions(ctx context.Context, commands []*cli.Command, words []string) []completion {
	typed := typedWords{commands: commands}
	for _, w := range words[:len(words)-1] {
		typed.add(w)
	}
	last := words[len(words)-1]
	var out []completion
	switch {
	case typed.pendingFlag != nil:
		name := typed.pendingFlag.Names()[0]
		out = a.completionsOfKind(ctx, &typed, cmp.Or(flagKinds[typed.path+" "+name], flagKinds[name]), last)
	case strings.HasPrefix(last, "-") && typed.acceptsFlags():
		out = flagCompletions(typed.flags)
	case len(typed.args) == 0 && len(typed.commands) > 0:
		out = verbCompletions(typed.commands)
	default:
		kinds := argKinds[typed.path]
		if len(kinds) > 0 {
			out = a.completionsOfKind(ctx, &typed, kinds[min(len(typed.args), len(kinds)-1)], last)
		}
	}
	return slices.DeleteFunc(out, func(proposal completion) bool { return !strings.HasPrefix(proposal.text, last) })
}

// typedWords is the analysis of the words before the last one.
type typedWords struct {
	commands    []*cli.Command // verbs that can follow
	path        string         // path of the verb, such as "task show"
	flags       []cli.Flag     // flags of the verb
	args        []string       // arguments of the verb
	pendingFlag cli.Flag       // flag whose value follows, or nil
	addr        string         // value of --addr
	flagsEnded  bool           // whether "--" has ended the flags
}

// acceptsFlags reports whether the next word can be a flag. Flags come before all arguments.
func (t *typedWords) acceptsFlags() bool { return len(t.args) == 0 && !t.flagsEnded }

// add analyses the next word.
func (t *typedWords) add(word string) {
	switch {
	case t.pendingFlag != nil:
		if t.pendingFlag.Names()[0] == "addr" {
			t.addr = word
		}
		t.pendingFlag = nil
	case word == "--" && !t.flagsEnded:
		t.flagsEnded = true
	case strings.HasPrefix(word, "-") && len(word) > 1 && t.acceptsFlags():
		t.addFlag(word)
	default:
		t.addVerbOrArg(word)
	}
}

func (t *typedWords) addFlag(word string) {
	name, value, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
	if hasValue {
		if name == "addr" {
			t.addr = value
		}
		return
	}
	for _, f := range t.flags {
		if doc, ok := f.(cli.DocGenerationFlag); ok && doc.TakesValue() && slices.Contains(f.Names(), name) {
			t.pendingFlag = f
		}
	}
}

func (t *typedWords) addVerbOrArg(word string) {
	i := slices.IndexFunc(t.commands, func(c *cli.Command) bool { return c.HasName(word) })
	if i < 0 || len(t.args) > 0 {
		t.args = append(t.args, word)
		return
	}
	verb := t.commands[i]
	t.commands = verb.Subcommands
	t.path = strings.TrimSpace(t.path + " " + verb.Name)
	t.flags = verb.VisibleFlags()
	// Package cli gives "help" subcommands, but its argument is a verb.
	if t.path == "help" {
		t.commands = nil
	}
}

func verbCompletions(commands []*cli.Command) []completion {
	var out []completion
	for _, c := range commands {
		if !c.Hidden {
			out = append(out, completion{c.Name, c.Usage})
		}
	}
	return out
}

func flagCompletions(flags []cli.Flag) []completion {
	out := []completion{{"--help", "show help"}}
	for _, f := range flags {
		about := ""
		if d, ok := f.(cli.DocGenerationFlag); ok {
			about = strings.ReplaceAll(d.GetUsage(), "`", "")
		}
		for _, name := range f.Names() {
			out = append(out, completion{cmdline.Dashed(name), about})
		}
	}
	return out
}

// completionsOfKind returns the words of a kind. If the farm does not answer, it returns none.
func (a *actions) completionsOfKind(ctx context.Context, typed *typedWords, kind, last string) []completion {
	switch {
	case kind == "":
		return nil
	case kind == "verb":
		return verbCompletions(a.tree().Commands)
	case fixedWords[kind] != nil:
		var out []completion
		for _, w := range fixedWords[kind] {
			out = append(out, completion{w, kind})
		}
		return out
	}
	conn, err := a.farm.ConnectRunning(ctx, cmp.Or(typed.addr, os.Getenv(cmdline.AddrEnv)))
	if err != nil {
		return nil
	}
	defer conn.Close()
	switch kind {
	case "ns":
		return namespaceCompletions(ctx, conn, last)
	case "key": // a variable of the namespace in the first argument
		return keyCompletions(ctx, conn, typed.args[0])
	case "deployed method":
		return callCompletions(ctx, conn, typed.args[0], last)
	case "task":
		return taskCompletions(ctx, conn)
	case "job":
		return jobCompletions(ctx, conn)
	case "queue":
		return queueCompletions(ctx, conn)
	case "cron":
		return scheduleCompletions(ctx, conn)
	case "deployment":
		return deploymentCompletions(ctx, conn)
	case "handler", "label", "grant":
		return capabilityCompletions(ctx, conn, kind)
	case "worker":
		return workerNameCompletions(ctx, conn)
	default: // "node"
		return nodeCompletions(ctx, conn)
	}
}

func queueCompletions(ctx context.Context, conn *connect.Connection) (out []completion) {
	list, err := conn.Queues(ctx)
	if err != nil {
		return nil
	}
	for _, q := range list {
		out = append(out, completion{q.Name, fmt.Sprintf("%s, %d waiting, %d running", view.QueueState(q), q.Waiting, q.Running)})
	}
	return out
}

// capabilityCompletions returns the handlers, the grants or the labels of all workers.
func capabilityCompletions(ctx context.Context, conn *connect.Connection, kind string) (out []completion) {
	status, err := conn.Status(ctx)
	if err != nil {
		return nil
	}
	about := map[string]string{}
	for _, w := range status.Workers {
		names := kinds.FormatLabels(w.Labels)
		switch kind {
		case "handler":
			names = w.Handlers
		case "grant":
			names = w.Grants
		}
		for _, name := range names {
			about[name] = "worker " + w.ID
		}
	}
	for _, name := range slices.Sorted(maps.Keys(about)) {
		out = append(out, completion{name, about[name]})
	}
	return out
}

// namespaceCompletions completes the last name of a list with commas.
func namespaceCompletions(ctx context.Context, conn *connect.Connection, last string) []completion {
	list, err := conn.Namespaces(ctx, "")
	if err != nil {
		return nil
	}
	before := last[:strings.LastIndexByte(last, ',')+1]
	var out []completion
	for _, n := range list {
		out = append(out, completion{before + n.Name, fmt.Sprintf("%d items", n.Items)})
	}
	return out
}

// keyCompletions returns the variables of the first namespace of a selection.
func keyCompletions(ctx context.Context, conn *connect.Connection, selection string) []completion {
	selected, err := conn.Select(ctx, selection)
	if err != nil {
		return nil
	}
	info, err := conn.Namespace(selected.Names()[0]).Stale().Show(ctx)
	if err != nil {
		return nil
	}
	var out []completion
	for _, variable := range info.Variables {
		out = append(out, completion{variable.Name, variable.Type})
	}
	return out
}

func taskCompletions(ctx context.Context, conn *connect.Connection) []completion {
	list, err := conn.List(ctx, tasks.Filter{Limit: maxCompletions})
	if err != nil {
		return nil
	}
	var out []completion
	for _, t := range list {
		out = append(out, completion{t.ID, strings.TrimSpace(string(t.State) + " " + t.Namespace)})
	}
	return out
}

func jobCompletions(ctx context.Context, conn *connect.Connection) []completion {
	list, err := conn.Jobs(ctx, tasks.JobFilter{Limit: maxCompletions})
	if err != nil {
		return nil
	}
	var out []completion
	for _, j := range list {
		out = append(out, completion{j.ID, j.State + " " + view.DoneText(j)})
	}
	return out
}

func nodeCompletions(ctx context.Context, conn *connect.Connection) []completion {
	status, err := conn.Status(ctx)
	if err != nil {
		return nil
	}
	var out []completion
	for _, n := range status.Nodes {
		out = append(out, completion{n.ID, n.Role})
	}
	return out
}

func workerNameCompletions(ctx context.Context, conn *connect.Connection) (out []completion) {
	status, err := conn.Status(ctx)
	if err != nil {
		return nil
	}
	for _, w := range status.Workers {
		out = append(out, completion{w.ID, w.State})
	}
	return out
}

func deploymentCompletions(ctx context.Context, conn *connect.Connection) (out []completion) {
	list, err := conn.Deployments(ctx)
	if err != nil {
		return nil
	}
	for _, deployment := range list {
		out = append(out, completion{deployment.Pattern, deployment.Source})
	}
	return out
}

// callCompletions offers the methods of a namespace. It offers "Pay" in place of "Account.Pay" if
// the deployment names that type, unless the user has begun to type the long form.
func callCompletions(ctx context.Context, conn *connect.Connection, namespace, last string) (out []completion) {
	deployed, err := conn.DeployedMethods(ctx, namespace)
	if err != nil {
		return nil
	}
	for _, method := range deployed.Methods {
		text := strings.TrimPrefix(method, deployed.Type+".")
		if !strings.HasPrefix(text, last) {
			text = method
		}
		out = append(out, completion{text, deployed.Signatures[method].Text})
	}
	return out
}

func scheduleCompletions(ctx context.Context, conn *connect.Connection) (out []completion) {
	list, err := conn.Schedules(ctx)
	if err != nil {
		return nil
	}
	for _, schedule := range list {
		out = append(out, completion{schedule.Name, schedule.Spec})
	}
	return out
}
