package text

// MissingChunks begins the message of the error CONFLICT for a request whose attachments the farm does not
// have, usually because their upload has expired. The client can upload them and repeat the request.
const MissingChunks = "the farm lacks some of the attached data"
