package changes

// Journal does nothing. Released names of the packages vm and value have this type.
type Journal struct{}

// Doubt does nothing, because a tracker finds all writes to maps by itself.
func (*Journal) Doubt() {}
