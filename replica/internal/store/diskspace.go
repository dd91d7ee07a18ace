package store

// A node with a full disk refuses new work. It accepts work again only when 9/8 of the needed space
// is free. This higher limit keeps the farm from switching back and forth every second.
const resumeEighths = 9

// SpaceToResume returns the free space from which a node that has refused work accepts it again.
func SpaceToResume(needed uint64) uint64 { return needed * resumeEighths / 8 }
