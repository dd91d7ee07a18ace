package jupyter

import (
	"context"
	"go/parser"
	"maps"
	"slices"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
)

// evaluateAll returns the field user_expressions of a reply. As the protocol demands, each name has
// a value or an error of its own, and no error changes the status of the request.
func (k *kernel) evaluateAll(r *run, expressions map[string]string) object {
	answers := object{}
	for _, name := range slices.Sorted(maps.Keys(expressions)) {
		data, err := k.evaluate(r, expressions[name])
		if err != nil {
			failure := errorContent(err)
			failure["status"] = "error"
			answers[name] = failure
		} else {
			answers[name] = object{"status": "ok", "data": data, "metadata": object{}}
		}
	}
	return answers
}

// evaluate returns the forms of an expression's value by their media types. It discards the output.
func (k *kernel) evaluate(r *run, expression string) (data object, err error) {
	if err := context.Cause(r.workCtx); err != nil {
		return nil, err
	}
	if _, err := parser.ParseExpr(expression); err != nil {
		return nil, usage.Errorf("%s is not an expression: %v", console.QuoteStart(expression), err)
	}
	if r.conn, err = k.link.Get(); err != nil { // a request without code has not connected yet
		return nil, err
	}
	if err := r.prepare(k.link.LocalFolder()); err != nil {
		return nil, err
	}
	info, err := r.runTask(r.currentNamespace, assist.New(r.conn, r.currentNamespace).Rasterize(r.workCtx, expression), ignoreEvent)
	if err != nil {
		// The client gets the error, so the farm need not keep the failed task.
		if info != nil {
			_ = r.conn.Drop(r.waitCtx, info.ID) // the error of the task matters more
		}
		return nil, r.explainTask(err, r.currentNamespace, expression)
	}
	data = valueBundle(info)
	if data == nil {
		data = object{"text/plain": ""}
	}
	return data, nil
}
