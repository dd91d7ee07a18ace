package plainjson

// Arguments returns the input for a call: null without arguments, the value of a single argument,
// or an array.
func Arguments(args []any) ([]byte, error) {
	switch len(args) {
	case 0:
		return MarshalExact(nil)
	case 1:
		return MarshalExact(args[0])
	}
	return MarshalExact(args)
}
