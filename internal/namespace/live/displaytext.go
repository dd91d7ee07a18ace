package live

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/value/valuejson"
)

// maxStringTime limits the time for all calls of String that the display of a result needs.
const maxStringTime = 3 * time.Second

// displayWithStringMethods sets res.Display, the text that people see for the value of a cell, by
// calling the String methods of that value. It runs after the commit, and makes the next run decode
// changed variables again, so the methods cannot change the namespace. If one of them fails, the
// display stays as it is.
func (t *tx) displayWithStringMethods(ctx context.Context, u *unit, res *ns.RunResult) {
	if !t.displayCallsString(u, res) {
		return
	}
	t.live.opt.Storing.Gauge.BeforeRunning() // tells the measurement of memory that code runs again
	limit := maxStringTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2) // the task must still end in time
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer t.invalidateChanged()
	displays := make([]json.RawMessage, len(u.Out))
	err := t.inst.eng.CallCompiled(ctx, func() error {
		for i, v := range u.Out {
			displays[i] = valuejson.DisplayWithMethods(t.inst.vars[v.Name].value, valuejson.DefaultViewBytes)
		}
		return nil
	})
	if err != nil || t.inst.eng.Broken() {
		t.live.spent = t.live.spent || t.inst.eng.Broken() // a method may still be running
		return
	}
	// A display is nil if a JSON method has failed.
	if slices.ContainsFunc(displays, func(shown json.RawMessage) bool { return shown == nil }) {
		return
	}
	display := displays[0]
	if len(displays) > 1 {
		display = jsonArray(displays)
	}
	res.Display = string(display)
	if bytes.Equal(display, res.JSON) {
		res.Display = "" // clients then show the JSON
	}
}

// displayCallsString reports whether the display of a cell's value calls String methods. u can be
// nil.
func (t *tx) displayCallsString(u *unit, res *ns.RunResult) bool {
	isValueOfCell := u != nil && res.JSON != nil && t.run.Call == ""
	if !isValueOfCell || !t.inst.eng.CompiledSeesMethods() {
		return false
	}
	return slices.ContainsFunc(u.Out, func(v cell.Var) bool { return valuejson.HasString(t.inst.vars[v.Name].value) })
}
