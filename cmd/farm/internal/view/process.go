package view

import (
	"encoding/json"
	"strings"

	"farm/internal/command/argv"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/tasks"
)

// ProcessJSON describes what a task calls or runs, beyond the source of a cell.
type ProcessJSON struct {
	Input        json.RawMessage   `json:"input,omitempty" about:"input of its handler or command"`
	Call         string            `json:"call,omitempty" about:"function that it calls"`
	Inputs       []json.RawMessage `json:"inputs,omitempty" about:"inputs of that function"`
	Argv         []string          `json:"argv,omitempty" about:"arguments of the function main of its program"`
	Command      []string          `json:"command,omitempty" about:"its command with the arguments"`
	Env          map[string]string `json:"env,omitempty" about:"further environment variables of its command"`
	Archs        []string          `json:"archs,omitempty" about:"architectures of its program"`
	ProgramBytes int64             `json:"program_bytes,omitempty" about:"size of its program for all architectures"`
	SharedBytes  int64             `json:"shared_bytes,omitempty" about:"size of the files of --file of its program or command"`
	InputBytes   int64             `json:"input_bytes,omitempty" about:"size of the files of --files and --attach"`
	KeepFiles    bool              `json:"keep_files,omitempty" about:"whether farm keeps the files that it creates"`
}

// Process returns the object for the program or command of a task.
func Process(in *tasks.TaskInput) ProcessJSON {
	return ProcessJSON{
		Input: in.Input, Call: in.Call, Inputs: in.Inputs, Argv: in.Argv, Command: in.Command, Env: in.Env, Archs: in.Archs,
		ProgramBytes: in.ProgramBytes, SharedBytes: in.SharedBytes, InputBytes: in.InputBytes, KeepFiles: in.KeepFiles,
	}
}

// ScheduledProcess returns the object for the task of a schedule.
func ScheduledProcess(info *tasks.ScheduleInfo) ProcessJSON {
	t := &info.Task
	p := ProcessJSON{Input: t.Input, Call: t.Call, Inputs: t.Inputs, Argv: t.Argv, Command: t.Command, Env: t.Env, SharedBytes: info.SharedBytes, KeepFiles: t.KeepFiles}
	if t.Program != nil {
		p.Archs, p.ProgramBytes = t.Program.Archs(), t.Program.Size()
	}
	return p
}

// Lines calls line with the name and the text of each field. The text of an empty field is "".
func (p ProcessJSON) Lines(line func(name, text string)) {
	if len(p.Archs) > 0 {
		line("program", SizeText(p.ProgramBytes)+" for "+strings.Join(p.Archs, " and "))
	}
	line("arguments", argv.Quote(p.Argv))
	line("command", argv.Quote(p.Command))
	for _, variable := range kinds.FormatLabels(p.Env) {
		line("env", variable)
	}
	line("input", string(p.Input))
	line("call", p.Call)
	for _, in := range p.Inputs {
		line("input", string(in))
	}
	line("input file", SizeText(p.InputBytes))
	line("shared", SizeText(p.SharedBytes))
	if p.KeepFiles {
		line("keeps", "created files")
	}
}

// SizeText returns a number of bytes for people, or "" for 0.
func SizeText(bytes int64) string {
	if bytes == 0 {
		return ""
	}
	return resources.FormatSize(bytes)
}

// OutcomeJSON is an input with its result, as --with-inputs writes it.
type OutcomeJSON struct {
	Input  json.RawMessage `json:"input" about:"the input; the arguments of a function with several parameters have the names of these"`
	Result json.RawMessage `json:"result" about:"its result; null if it has failed"`
	Error  *ErrorJSON      `json:"error" about:"reason why it has failed; null if it has a result"`
}

// Outcome returns the object for a finished input.
func Outcome(r tasks.InputResult) OutcomeJSON {
	return OutcomeJSON{Input: r.Input, Result: r.Value, Error: errorJSON(r.Error)}
}
