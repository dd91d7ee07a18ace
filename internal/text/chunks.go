package text

// MissingChunks begins the message of a refusal with the reason api.Reason_MISSING_CHUNKS. Released clients
// look for these words.
const MissingChunks = "the farm lacks some of the attached data"
