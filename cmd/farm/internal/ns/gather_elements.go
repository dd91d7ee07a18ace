package ns

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"farm/tasks"
)

// gatherElements is like View.GatherJSON, but prints the first warning about something that the JSON omits.
func (a *actions) gatherElements(ctx context.Context, v *tasks.View, key string) ([]json.RawMessage, error) {
	parts, err := v.Pull(ctx, key)
	unread := map[string]error{}
	if failed, ok := errors.AsType[*tasks.ViewError](err); ok {
		for _, f := range failed.Failed {
			unread[f.Namespace] = f.Err
		}
	} else if err != nil {
		return nil, err
	}
	names := v.Names()
	if i := slices.IndexFunc(parts, func(part *tasks.Variable) bool { return part != nil && part.Warning != "" }); i >= 0 {
		a.io.Message("warning: %s in %s: %s", key, names[i], parts[i].Warning)
	}
	positions := map[string]int{}
	for i, name := range names {
		positions[name] = i
	}
	elements := make([][]json.RawMessage, len(parts))
	err = v.Each(ctx, func(_ context.Context, n *tasks.Namespace) error {
		i := positions[n.Name()]
		if err := unread[n.Name()]; err != nil || parts[i] == nil { // Pull has no values if some namespaces kept changing
			return err
		}
		if err := json.Unmarshal(parts[i].JSON, &elements[i]); err != nil {
			return fmt.Errorf("%w: %s has type %s, which is not a slice or array", tasks.ErrInvalid, key, parts[i].Type)
		}
		parts[i] = nil // the elements are a copy
		return nil
	})
	return slices.Concat(elements...), err
}
