package conn

import (
	"farm/internal/api"
	"farm/internal/work/taskopts"
)

// addDefaultEngine puts the client's default engine into each part of a call that can create a
// namespace or run a cell.
func (c *Conn) addDefaultEngine(msg *api.Call) {
	if c.DefaultEngine == "" {
		return
	}
	for _, field := range defaultEngineFields(msg) {
		if *field == "" { // write only once: the connection can still be reading a repeated call
			*field = c.DefaultEngine
		}
	}
}

// defaultEngineFields returns the fields of a call that take the default engine.
func defaultEngineFields(msg *api.Call) (fields []*string) {
	if s := submissionIn(msg); taskopts.RunsCell(s) {
		fields = append(fields, &s.Work.DefaultEngine)
	}
	if spec := msg.GetOpenJob().GetSpec(); HasCell(spec) {
		fields = append(fields, &spec.DefaultEngine)
	}
	if set := msg.GetSet(); set != nil {
		fields = append(fields, &set.DefaultEngine)
	}
	for _, set := range msg.GetCommit().GetAccess().GetSets() {
		if !set.Drop {
			fields = append(fields, &set.DefaultEngine)
		}
	}
	return fields
}

// HasCell reports whether an engine runs the function or the fold of a job. spec can be nil.
func HasCell(spec *api.JobSpec) bool { return spec.GetSource() != "" || spec.GetFoldCall() != "" }
