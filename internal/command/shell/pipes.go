package shell

import (
	"cmp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// A script for bash fails if any stage of a pipe fails, unless the stage has only died of SIGPIPE
// because its reader had finished. The option pipefail alone would fail "seq 1000000 | head".
// Accepting the status of SIGPIPE for the whole pipe would hide the first stage of "false | yes |
// head". So each stage but the last runs in a subshell that still has the pipe when the stage has
// ended. This subshell turns the status of SIGPIPE, 141, into 0 if the pipe has no reader, which
// "read -t 0" shows for its writing end.
const (
	stageTrap = `trap '[ $? != 141 ] || ! read -t 0 <&1 || exit 0' EXIT`
	// stageFunction sets the trap. "return $s" keeps $? for the stage, and "&& :" keeps a status
	// other than 0 from ending the subshell under "bash -e".
	stageFunction = `farm_stage() { local s=$?; ` + stageTrap + `; return $s; }; `
	stageStart    = ` (farm_stage && :; ( `
	// portableStart does the same without stageFunction, which another shell would lack.
	portableStart = ` (farm_status=$?; ` + stageTrap + `; (exit $farm_status) && :; ( `
	stageEnd      = ` ) ) |`
)

// In a background command that the script can kill, the subshell also passes signals on to its
// stage. Bash runs a trap during "wait", but not during a command in the foreground. A signal ends
// that "wait" early, so the subshell repeats it.
const (
	relayStart = ` (farm_status=$? farm_pid= farm_signal=; ` + stageTrap + `; for farm_name in HUP TERM USR1 USR2 ALRM; do ` +
		`trap "farm_signal=$farm_name; kill -$farm_name \$farm_pid 2>&- || :" $farm_name; done; (exit $farm_status) && :; ( `
	relayEnd = ` ) <&0 & farm_pid=$!; [ -z "$farm_signal" ] || kill -$farm_signal $farm_pid 2>&- || :; ` +
		`while farm_signal=; wait $farm_pid && :; farm_status=$?; [ -n "$farm_signal" ]; do :; done; exit $farm_status ) |`
)

// edit replaces a part of a script.
type edit struct {
	from, to uint
	text     string
}

// apply returns a script with edits that do not overlap.
func apply(script string, edits []edit) string {
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.from, b.from) })
	var b strings.Builder
	done := uint(0)
	for _, e := range edits {
		b.WriteString(script[done:e.from])
		b.WriteString(e.text)
		done = e.to
	}
	return b.String() + script[done:]
}

// guardPipes returns the script with the subshells around the stages of its pipes.
func guardPipes(script string, file *syntax.File) string {
	var edits []edit
	portable, signalled := portableParts(script, file), signalledParts(file)
	for node := range syntax.Preorder(file) {
		pipe := pipeOf(node)
		if pipe == nil {
			continue
		}
		// In a | b | c, the left side of the second | is a pipe itself, whose last stage is b.
		stage := pipe.X
		for pipeOf(stage.Cmd) != nil {
			stage = pipeOf(stage.Cmd).Y
		}
		stageOffset, operatorOffset, operator := startOf(stage), pipe.OpPos.Offset(), pipe.Op.String()
		if readsItsShell(stage) || !strings.HasPrefix(script[operatorOffset:], operator) {
			continue // without the subshell, SIGPIPE is a failure
		}
		opening, closing := stageStart, stageEnd
		switch {
		case signalled.contain(operatorOffset):
			opening, closing = relayStart, relayEnd
		case portable.contain(operatorOffset):
			opening = portableStart
		}
		if pipe.Op == syntax.PipeAll { // |&
			closing = " 2>&1" + closing
		}
		// The closing text ends with a "|", so it replaces the operator.
		edits = append(edits,
			edit{from: stageOffset, to: stageOffset, text: opening},
			edit{from: operatorOffset, to: operatorOffset + uint(len(operator)), text: closing})
	}
	if len(edits) == 0 {
		return script
	}
	return stageFunction + apply(script, edits)
}

// pipeOf returns nil unless the node is a pipe.
func pipeOf(node syntax.Node) *syntax.BinaryCmd {
	if c, ok := node.(*syntax.BinaryCmd); ok && (c.Op == syntax.Pipe || c.Op == syntax.PipeAll) {
		return c
	}
	return nil
}

// startOf returns the offset of a stage. The position of its statement can be that of a "!" before
// the pipe.
func startOf(stage *syntax.Stmt) uint {
	var starts []uint
	if stage.Cmd != nil {
		starts = append(starts, stage.Cmd.Pos().Offset())
	}
	for _, r := range stage.Redirs {
		starts = append(starts, r.Pos().Offset())
	}
	return slices.Min(starts)
}

var (
	// shellBuiltins print a state that a subshell does not inherit.
	shellBuiltins = []string{"jobs", "trap", "times"}
	// lastCommandVariables describe the previous command.
	lastCommandVariables = []string{"PIPESTATUS", "_"}
)

// readsItsShell reports whether a stage uses a state of its shell that the subshells would change.
func readsItsShell(stage *syntax.Stmt) bool {
	call, isSimple := stage.Cmd.(*syntax.CallExpr)
	if isSimple && slices.Contains(shellBuiltins, builtinOf(call)) {
		return true
	}
	for node := range syntax.Preorder(stage) {
		p, ok := node.(*syntax.ParamExp)
		if !ok || p.Param == nil {
			continue
		}
		if name := p.Param.Value; name == "BASH_SUBSHELL" || (isSimple && slices.Contains(lastCommandVariables, name)) {
			return true
		}
	}
	return false
}

// builtinOf returns the name of a simple command, also after "builtin" and "command". It is empty
// unless it is constant.
func builtinOf(call *syntax.CallExpr) string {
	for _, name := range constants(call.Args) {
		if name != "builtin" && name != "command" {
			return name
		}
	}
	return ""
}
