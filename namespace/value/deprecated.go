package value

import "encoding/json"

// Limits restricts the values that Encode writes and Decode accepts.
//
// Deprecated: use [CodecLimits].
type Limits = CodecLimits

// Forget drops the cached descriptions of types.
//
// Deprecated: use [ClearCache].
func Forget() { ClearCache() }

// JSON returns root index as JSON for people.
//
// Deprecated: use [View], or [Marshal] for JSON that programs read.
func JSON(data []byte, index int, lim ViewLimits) (json.RawMessage, error) {
	return View(data, index, lim)
}
