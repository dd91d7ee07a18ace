package wording

import (
	"strings"

	"farm/api"
)

// Words by which released nodes and clients tell the reason of a refusal.
const (
	missingChunksPrefix = "the farm lacks some of the attached data"
	uploadsFullSuffix   = "try again later"
	unknownCallWords    = "unknown operation"
	earlyUnknownCall    = "no operation this farm knows" // of the earliest nodes
	noDeploymentSuffix  = `has no deployment: use "farm deploy"`
	noMethodSuffix      = `"farm deployment show" lists the methods`
)

// MissingChunks returns the refusal of a request whose attachments the farm does not have.
func MissingChunks(detail string) *api.Error {
	return &api.Error{Code: api.Code_CONFLICT, Reason: api.Reason_MISSING_CHUNKS, Message: missingChunksPrefix + ": " + detail}
}

// UploadsFull returns the refusal of an upload that can succeed when other chunks are used or have expired.
func UploadsFull(detail string) *api.Error {
	if !strings.HasSuffix(detail, uploadsFullSuffix) {
		detail += ": " + uploadsFullSuffix
	}
	return &api.Error{Code: api.Code_LIMIT, Reason: api.Reason_UPLOADS_FULL, Message: detail}
}

// UnknownCall returns the refusal of a call whose operation the node does not know.
func UnknownCall() *api.Error {
	return &api.Error{Code: api.Code_INVALID, Reason: api.Reason_UNKNOWN_CALL, Message: unknownCallWords + ": the client may be newer than this farm"}
}

// ReasonOfRead is Reason for the refusal of a read, to which release 0.9 gives no reason. Other calls
// use the same words, and have never had that reason.
func ReasonOfRead(e *api.Error) api.Reason {
	message := e.GetMessage()
	namesNoMethod := strings.HasSuffix(message, noDeploymentSuffix) || strings.HasSuffix(message, noMethodSuffix)
	if e.GetCode() == api.Code_NOT_FOUND && namesNoMethod {
		return api.Reason_NO_METHOD
	}
	return Reason(e)
}

// Reason returns the reason of a refusal. It reads the message only if the node has stated none.
func Reason(e *api.Error) api.Reason {
	if e.GetReason() != api.Reason_REASON_UNSPECIFIED {
		return e.Reason
	}
	switch code, message := e.GetCode(), e.GetMessage(); {
	case code == api.Code_CONFLICT && strings.HasPrefix(message, missingChunksPrefix):
		return api.Reason_MISSING_CHUNKS
	case code == api.Code_LIMIT && strings.HasSuffix(message, uploadsFullSuffix):
		return api.Reason_UPLOADS_FULL
	case code == api.Code_INVALID && (strings.Contains(message, unknownCallWords) || strings.Contains(message, earlyUnknownCall)):
		return api.Reason_UNKNOWN_CALL
	}
	return api.Reason_REASON_UNSPECIFIED
}
