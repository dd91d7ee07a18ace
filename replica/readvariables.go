package replica

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/replica/apiconv"
	"farm/scheduler"
)

// maxReadBytes is the size after which the answer to ReadVariables has no further values.
const maxReadBytes = 4 << 20

// largeValueCost is added for each large value, because the log waits while its first chunk is read.
const largeValueCost = 16 << 10

// readVariables answers with variables of one log index.
func (n *service) readVariables(c *call, q *api.ReadVariables) {
	if len(q.GetKeys()) > api.MaxReadVariables || len(q.GetUnchanged()) > scheduler.MaxNamespaces {
		c.fail(api.Code_LIMIT, "one request can read %d variables and check %d namespaces", api.MaxReadVariables, scheduler.MaxNamespaces)
		return
	}
	out, err := &api.VariableList{}, n.ctx.Err()
	n.fsm.ViewAt(func(s *scheduler.State, index uint64) {
		if err = checkStamps(s, q.GetUnchanged(), c.By); err != nil {
			return
		}
		out.Index = index
		size := 0
		for _, k := range q.GetKeys() {
			stamp, r := &api.Stamp{}, &api.VariableOrError{Error: checkNamespace(s, k.Namespace, c.By)}
			if r.Error == nil {
				stamp = apiconv.Stamp(s, k.Namespace)
			}
			if out.Stamps = append(out.Stamps, stamp); size > maxReadBytes {
				continue
			}
			if r.Error == nil {
				r.Variable, r.Error = encodedVariable(s, k)
			}
			out.Values, size = append(out.Values, r), size+proto.Size(r)
			if r.Variable.GetParts() != nil {
				size += largeValueCost
			}
		}
	})
	switch {
	case errors.Is(err, errChanged):
		c.fail(api.Code_CONFLICT, "a namespace was changed meanwhile")
	case err != nil:
		n.retry(c, err)
	default:
		c.answer(&api.Reply{Seq: c.Seq, Result: &api.Reply_Variables{Variables: out}})
	}
}
