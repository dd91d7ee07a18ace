package httpapi

import (
	"bytes"
	"errors"
	"net/http"

	"farm/internal/tables/npy"
	"farm/tasks"
)

// maxArrayGrowth is the memory that an array can take for each byte of its file. It leaves room
// for a slice for each short row, within the memoryPerByte that the request has reserved.
const maxArrayGrowth = 16

// isArray reports whether a body is a .npy file. No text begins in this way.
func isArray(body []byte) bool { return bytes.HasPrefix(body, []byte(npy.Signature)) }

// setArray sets the variable key to the array in the body. id comes from requestID, and can be
// empty.
func (c *call) setArray(ns *tasks.Namespace, id, key string) error {
	array, err := npy.Read(bytes.NewReader(c.body), smallValueBytes+maxArrayGrowth*int64(len(c.body)))
	switch {
	case errors.Is(err, npy.ErrLimit):
		return refuse(http.StatusRequestEntityTooLarge, "the body of %d bytes is cut off, or has too many rows for its size: %v", len(c.body), err)
	case err != nil:
		return badRequest("the body: %v", err)
	}
	return ns.SetArrayAs(c.ctx, id, key, array.Value)
}
