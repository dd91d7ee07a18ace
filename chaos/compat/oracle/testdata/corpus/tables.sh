## outputs-of-commands
printf '9\n10\n' | farm run --out numbers.xlsx -- expr {} + 0
printf '9\n10\n' | farm run --out numbers.parquet -- expr {} + 0
printf '3.10\n007\n' | farm run --out codes.xlsx -- echo {}
printf 'name,n\nann,1\nbob,2\n' >people.csv
farm run --in people.csv --with-inputs --out people.xlsx -- echo hello {name}
farm run --grid n=1..2 --with-inputs --out grid.parquet -- echo '{"twice": {n}}'
farm map --preview --in numbers.xlsx

## results-of-functions
cat >f.go <<'GO'
import "time"

type Row struct {
	Name  string
	Count int
	Share float64
	Good  bool
	Note  *string
	Tags  []string
}

func Plain(n int) Row { return Row{Name: "007", Count: n, Share: 0.5, Good: true, Tags: []string{"a"}} }

func Whole(n int) float64 { return float64(n) }

func Keys(n int) map[string]float64 { return map[string]float64{"low": 0.5, "high": float64(n) + 0.5} }

type Event struct {
	At   time.Time
	Took time.Duration
}

func Timed(n int) Event {
	return Event{time.Date(2020, 3, n, 12, 0, 0, 123456789, time.FixedZone("", 3600)), 90 * time.Second}
}
GO
echo 1 | farm map --call Plain --out plain.parquet f.go
echo 1 | farm map --call Plain --out plain.xlsx f.go
echo 1 | farm map --call Plain --with-inputs --out plain.csv f.go
seq 2 | farm map --call Whole --out whole.parquet f.go
seq 2 | farm map --call Keys --out keys.parquet f.go
echo 1 | farm map --call Keys --out keys.xlsx f.go
echo 1 | farm map --call Timed --out timed.parquet f.go
echo 1 | farm map --call Timed --out timed.xlsx f.go
echo 1 | farm map --call Timed f.go

## text-inputs
cat >f.go <<'GO'
type Trip struct {
	City        string
	Price       *float64
	DurationMin *int
}

func Typed(t Trip) Trip { return t }

func Loose(v any) any { return v }
GO
printf 'city;price\nKöln;1,5\n' >german.csv
farm map --call Typed --in german.csv f.go
printf 'city\tprice\n Rome \t2\nNA\t3\n' >missing.tsv
farm map --call Typed --missing NA --in missing.tsv f.go
printf 'city,duration_min\nOslo,30\n' >snake.csv
farm map --call Typed --in snake.csv f.go
printf 'code,n,ok\n00042,1.5,true\n' >codes.csv
farm map --call Loose --in codes.csv f.go
echo '[{"a": 1}, {"a": [2]}]' | gzip >list.json.gz
farm map --call Loose --in list.json.gz f.go
printf 'city,price\nK\366ln,2\n' >latin.csv
farm map --call Typed --encoding windows-1252 --in latin.csv f.go
farm set trips all "$(farm map --call Typed --in german.csv f.go)"
farm get trips all

## inputs-of-other-programs
# testdata/tables/write.py has written these files.
cat >f.go <<'GO'
type Item struct {
	Name  string
	Price float64
}

func Typed(i Item) Item { return i }

func Loose(v any) any { return v }
GO
cd "$TESTDATA/tables"
farm map --call Loose --in plain.xlsx "$PROJECT/f.go"
farm map --call Loose --in plain.parquet "$PROJECT/f.go"
farm map --call Typed --in gap.xlsx "$PROJECT/f.go" # exits 0 2
farm map --call Typed --in gap.parquet "$PROJECT/f.go" # exits 0 2
farm map --call Typed --in spaces.xlsx "$PROJECT/f.go"
farm map --call Typed --in spaces.parquet "$PROJECT/f.go"
farm map --call Loose --in codes.xlsx "$PROJECT/f.go"
farm map --call Loose --in decimal.parquet "$PROJECT/f.go"
farm map --call Loose --in duration.parquet "$PROJECT/f.go"
farm map --call Loose --in zone.parquet "$PROJECT/f.go"
farm map --call Loose --in index.parquet "$PROJECT/f.go"
farm map --call Loose --in 'year=*/part.parquet' "$PROJECT/f.go"
