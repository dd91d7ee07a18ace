// Package text handles text that may not be valid UTF-8. A protobuf message with one
// invalid string cannot be encoded, and gRPC closes the stream that should have carried
// it. This package finds such strings, replaces them, and cuts text between characters.
package text
