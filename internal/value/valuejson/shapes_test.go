package valuejson_test

type point struct {
	X    int
	y    int8
	note string
}

type ident int

type node struct {
	Val         int
	Left, Right *node
	Kids        []*node
	Index       map[string]*node
	Any         any
	Err         error
	F           func()
}
