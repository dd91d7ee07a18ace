package names

import "fmt"

// This file forms the public IDs of tokens. The scheduler stores these IDs, and a local farm
// needs one before its nodes start.

// FirstToken is the name of a farm's first token.
const FirstToken = "admin"

// TokenID returns the ID of the token with a name and the fingerprint of a key, such as
// "alice.3f9a12c4".
func TokenID(name string, key [32]byte) string {
	return fmt.Sprintf("%s.%x", name, key[:tokenIDDigits/2])
}
