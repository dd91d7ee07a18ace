package warning

import (
	"strings"

	"farm/internal/api"
)

const uploadsFullSuffix = "try again later"

// MissingChunks returns the refusal of a request whose attachments the farm does not have.
func MissingChunks(detail string) *api.Error {
	return &api.Error{Code: api.Code_CONFLICT, Reason: api.Reason_MISSING_CHUNKS, Message: "the farm lacks some of the attached data: " + detail}
}

// UploadsFull returns the refusal of an upload that can succeed when other chunks are used or have
// expired.
func UploadsFull(detail string) *api.Error {
	if !strings.HasSuffix(detail, uploadsFullSuffix) {
		detail += ": " + uploadsFullSuffix
	}
	return &api.Error{Code: api.Code_LIMIT, Reason: api.Reason_UPLOADS_FULL, Message: detail}
}

// UnknownCall returns the refusal of a call whose operation the node does not know.
func UnknownCall() *api.Error {
	return &api.Error{Code: api.Code_INVALID, Reason: api.Reason_UNKNOWN_CALL, Message: "unknown operation: the client may be newer than this farm"}
}
