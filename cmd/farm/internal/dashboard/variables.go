package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// This file reads values: the previews of variables for the page of a namespace, and a whole
// variable or result for a page of its own. The dashboard can run in the process of a node, so it
// limits the memory that these values take.

const (
	// maxPreviewBytes is the stored size of the values that one page reads for previews.
	maxPreviewBytes = 512 << 10
	// maxElement is the size at which the page of one element of a list cuts it, in bytes.
	maxElement = 1 << 20
	// jsonGrowth is the factor by which the JSON of a preview can exceed the stored size.
	jsonGrowth = 8
	// maxOpenValues is the number of whole values and pictures that a process prepares at once.
	maxOpenValues = 2
)

type variableRow struct {
	tasks.VariableInfo
	Value display
}

// previewVariables reads the smallest variables, up to maxPreviewBytes together.
func previewVariables(ctx context.Context, ns *tasks.Namespace, list []tasks.VariableInfo) ([]variableRow, error) {
	rows, bySize := make([]variableRow, len(list)), make([]*variableRow, len(list))
	for i, info := range list {
		// load replaces the note, if the variable is small enough.
		rows[i] = variableRow{VariableInfo: info, Value: display{Note: "Large: open the variable to see its value."}}
		bySize[i] = &rows[i]
	}
	slices.SortStableFunc(bySize, func(a, b *variableRow) int { return int(a.Bytes - b.Bytes) })
	var loads []func() error
	var total int64
	for _, row := range bySize {
		total += row.Bytes
		if total <= maxPreviewBytes {
			loads = append(loads, func() error { return row.load(ctx, ns) })
		}
	}
	return rows, loadInParallel(loads...)
}

// load reads the preview of the variable. It fails only if the farm does not answer. A value that
// is too large keeps its note, and any other error becomes the note.
func (r *variableRow) load(ctx context.Context, ns *tasks.Namespace) error {
	value, err := ns.Peek(ctx, r.Name, maxText+jsonGrowth*int(r.Bytes))
	switch {
	case err == nil:
		r.Value = preview(shownJSON(value), value.Type, address("picture", "ns", ns.Name(), "name", r.Name, "version", value.Version), 2*maxLine)
		r.Value.Warning = value.Warning
	case isUnanswered(err):
		return err
	case !errors.Is(err, tasks.ErrLimit):
		r.Value.Note = firstLine(err.Error())
	}
	return nil
}

// valueSlots has one element for each request that holds a result of readValue.
var valueSlots = make(chan struct{}, maxOpenValues)

// reserveValue waits until the caller may use readValue.
func reserveValue(ctx context.Context) (release func(), err error) {
	select {
	case valueSlots <- struct{}{}:
		return func() { <-valueSlots }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// readValue returns the result of the task, or else the variable, that the arguments name.
func readValue(ctx context.Context, v *visit) (*tasks.Variable, error) {
	if v.arg("task") == "" {
		return v.client.Namespace(v.arg("ns")).Peek(ctx, v.arg("name"), MaxValueBytes)
	}
	t, err := v.client.Get(ctx, v.arg("task"))
	if err != nil {
		return nil, err
	}
	if listBytes(t) > MaxValueBytes {
		return nil, fmt.Errorf("%w: the results have more than %s", tasks.ErrLimit, byteSize(MaxValueBytes))
	}
	value := resultOf(t)
	switch {
	case value == nil:
		return nil, fmt.Errorf("%w: task %s has no result. %s", tasks.ErrNotFound, t.ID, t.Missing)
	case len(value) > MaxValueBytes:
		return nil, fmt.Errorf("%w: the result has more than %s", tasks.ErrLimit, byteSize(MaxValueBytes))
	}
	return &tasks.Variable{JSON: value, Type: t.Type, Shown: t.Shown}, nil
}

type valueData struct {
	Owner anchor // link to the namespace, task or list that has the value
	Type  string
	Value display
	Pager pager
}

// valuePage shows a whole variable or result, or one of its elements. It has no live updates,
// because values can be large.
func valuePage(ctx context.Context, v *visit) (*screen, error) {
	ns, name, task := v.arg("ns"), v.arg("name"), v.arg("task")
	data := &valueData{Owner: anchor{"Namespace " + ns, address("namespace", "name", ns)}}
	s := &screen{Title: "Variable " + name, Command: command("get", ns, name), Data: data}
	page := "variable"
	query := address("", "ns", ns, "name", name, "task", task)
	if task != "" {
		page = "result"
		s.Title, s.Command = "Result", command("task wait", task)
		data.Owner = anchor{"Task " + task, address("task", "id", task)}
	}
	from, err := v.number("from")
	if err != nil {
		return nil, err
	}
	release, err := reserveValue(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	value, err := readValue(ctx, v)
	if headroom.IsRefusal(err) {
		data.Value.Note = "The node has too little memory to show this value. The command above prints all of it."
		return s, nil
	}
	if errors.Is(err, tasks.ErrLimit) {
		data.Value.Note = "The value has more than " + byteSize(MaxValueBytes) + " as JSON. The command above prints all of it."
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	data.Type = value.Type
	shown := shownJSON(value)
	list := present.Elements(shown)
	if v.arg("element") != "" {
		index, err := v.number("element")
		if err != nil || index >= len(list) {
			return nil, cmp.Or(err, fmt.Errorf("%w: the value has no element %d", tasks.ErrNotFound, index))
		}
		s.Title += fmt.Sprintf(", element %d", index)
		data.Type = ""
		firstRowOfPage := index - index%PageRows
		data.Owner = anchor{"Whole list", address(page+query, "from", firstRowOfPage)}
		data.Value = display{Text: present.JSONText(list[index], maxElement), Warning: value.Warning}
		return s, nil
	}
	if len(list) == 0 { // the value is no list, or an empty one
		data.Value = preview(shown, value.Type, "picture"+query, maxText)
		data.Value.Warning = value.Warning
		return s, nil
	}
	data.showList(list, page+query, from)
	data.Value.Warning = value.Warning
	return s, nil
}

// showList shows the page of a list that begins at the offset from. here is the address of the
// first page. Each row links to its element.
func (d *valueData) showList(list []json.RawMessage, here string, from int) {
	d.Pager = newPager(here, from, PageRows, len(list))
	rows := list[d.Pager.First-1 : d.Pager.Last]
	if matrix := present.NewMatrix(rows, maxMatrixColumns); matrix != nil {
		d.Value.Grid = newGrid(from, matrix)
	} else {
		d.Value = display{Charts: chartsOf(0, list, chartHeight), Grid: newGrid(from, present.NewTable(rows))}
	}
	for i := range d.Value.Grid.Rows {
		d.Value.Grid.Rows[i].Address = address(here, "element", from+i)
	}
}

// shownJSON returns the form of a value that shows the most: the form for people (Shown), unless
// Shown is empty, Shown was cut and is shorter than the JSON, or the value is a picture. The result
// is not valid JSON if it was cut.
func shownJSON(v *tasks.Variable) json.RawMessage {
	isCutShorter := strings.HasSuffix(v.Shown, "…") && len(v.Shown) < len(v.JSON)
	if v.Shown == "" || isCutShorter || isPicture(v.JSON, v.Type) {
		return v.JSON
	}
	return json.RawMessage(v.Shown)
}
