module example.com/model

go 1.27.0

require (
	github.com/DataDog/sketches-go v1.4.8
	github.com/Masterminds/semver/v3 v3.5.0
	github.com/RoaringBitmap/roaring/v2 v2.37.0
	github.com/axiomhq/hyperloglog v0.3.0
	github.com/bits-and-blooms/bitset v1.30.3
	github.com/bits-and-blooms/bloom/v3 v3.7.3
	github.com/cockroachdb/apd/v3 v3.2.3
	github.com/deckarep/golang-set/v2 v2.9.0
	github.com/elliotchance/orderedmap/v2 v2.9.0
	github.com/emirpasic/gods v1.18.1
	github.com/google/btree v1.1.3
	github.com/google/uuid v1.6.0
	github.com/hashicorp/golang-lru/v2 v2.0.7
	github.com/holiman/uint256 v1.3.2
	github.com/looplab/fsm v1.0.4
	github.com/oklog/ulid/v2 v2.1.2
	github.com/paulmach/orb v0.15.0
	github.com/quagmt/udecimal v1.15.0
	github.com/shopspring/decimal v1.6.0
	github.com/tidwall/btree v1.8.2
	golang.org/x/text v0.45.0
	gonum.org/v1/gonum v0.18.0
	google.golang.org/protobuf v1.36.12
)

require (
	github.com/dgryski/go-metro v0.0.0-20250106013310-edb8663e5e33 // indirect
	github.com/kamstrup/intmap v0.5.2 // indirect
	github.com/mschoch/smat v0.2.0 // indirect
	go.mongodb.org/mongo-driver v1.17.10 // indirect
	golang.org/x/sys v0.51.0 // indirect
)
