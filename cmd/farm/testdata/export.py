"""Checks get and gather for TestExportWithPython. The arguments are the command, the URL of the API and a token."""
import io
import subprocess
import sys
import urllib.error
import urllib.request

import duckdb
import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

FARM, API, TOKEN = sys.argv[1:]
HEADERS = {"Authorization": f"Bearer {TOKEN}"}

# DuckDB reads a URL with its extension httpfs, which it would otherwise download from its maker.
duckdb.sql("SET autoinstall_known_extensions = false")
HAS_HTTPFS, = duckdb.sql("SELECT installed FROM duckdb_extensions() WHERE extension_name = 'httpfs'").fetchone()
if HAS_HTTPFS:
    duckdb.sql(f"CREATE SECRET (TYPE http, BEARER_TOKEN '{TOKEN}', SCOPE '{API}')")
else:
    print("DuckDB lacks the extension httpfs, so it reads only files")


def farm(*args):
    subprocess.run([FARM, *args], check=True)


def same(got, want):
    """Compares the texts, which tell NaN and negative zero from other values."""
    if repr(got) != repr(want):
        raise AssertionError(f"got\n{got!r}\nwant\n{want!r}")


def fails(read, error):
    try:
        read()
    except error:
        return
    raise AssertionError("a failure looks like an answer")


farm("exec", "acct-1", """import ("math"; "time")
type Item struct{ Name string; Qty int32 }
Money, Rate, Owner, Raw := 1<<53 + 1, math.NaN(), "=Ann", []byte{255, 0}
At, Took, Items := time.Unix(1700000000, 123456789).UTC(), time.Second, []Item{{"a", 1}}""")
farm("exec", "acct-2", 'import "math"; Money, Rate := uint8(7), math.Copysign(0, -1)')
farm("exec", "acct-10", 'import "math"; Money, Rate, Owner := -8.0, float32(math.Inf(-1)), "Bob"')
NAMES, MONEY, RATES = ["acct-1", "acct-2", "acct-10"], [2**53 + 1, 7, -8], [float("nan"), -0.0, float("-inf")]
VARIABLES = ["Money", "Rate", "Owner", "Raw", "At", "Took", "Items"]
URL = f"{API}/export/get/acct-%2A/{','.join(VARIABLES)}"

for extension in ".parquet", ".csv", ".tsv", ".csv.gz", ".xlsx", ".jsonl":
    farm("get", "--raw-csv", "--out", "a" + extension, "acct-*", *VARIABLES)
    with urllib.request.urlopen(urllib.request.Request(URL + extension, headers=HEADERS)) as answer:
        same(answer.read(), open("a" + extension, "rb").read())

table = pq.read_table("a.parquet")
same(table.schema.types, [pa.string(), pa.int64(), pa.float64(), pa.string(), pa.binary(), pa.timestamp("ns", "UTC"), pa.duration("ns"),
                          pa.list_(pa.field("element", pa.struct([("Name", pa.string()), ("Qty", pa.int32())])))])
same(table["Rate"].to_pylist(), RATES)
same(table["Raw"].to_pylist(), [b"\xff\0", None, None])
same(table["At"].cast(pa.int64()).to_pylist(), [1700000000123456789, None, None])

for read, extension in (pd.read_parquet, ".parquet"), (pd.read_csv, ".csv"), (pd.read_csv, ".csv.gz"):
    frame = read(URL + extension, storage_options=HEADERS)
    same([frame[column].tolist() for column in ("namespace", "Money", "Rate")], [NAMES, MONEY, RATES])
    same(frame.Owner.dropna().tolist(), ["=Ann", "Bob"])
    same(pd.Timestamp(frame.At[0]).value, 1700000000123456789)
same(pd.read_excel(URL + ".xlsx", storage_options=HEADERS, dtype=str).Money.tolist(), [str(n) for n in MONEY])
same(pd.read_json(URL + ".jsonl", lines=True, storage_options=HEADERS).Money.tolist(), MONEY)

ENDS = [".parquet", ".csv", ".csv.gz"]
for source in ["a" + end for end in ENDS] + [URL + end for end in ENDS if HAS_HTTPFS]:
    same(duckdb.sql(f"SELECT namespace, Money, Rate, Owner FROM '{source}'").fetchall(), list(zip(NAMES, MONEY, RATES, ["=Ann", None, "Bob"])))

if HAS_HTTPFS:  # a later query sees a change, although DuckDB caches remote files
    farm("set", "acct-2", "Money", "9")
    same(duckdb.sql(f"SELECT Money FROM '{URL}.parquet' WHERE namespace = 'acct-2'").fetchall(), [(9,)])

# The namespace that fails is the last one.
farm("set", "acct-11", "Money", '"none"')
for extension, read in (".parquet", pd.read_parquet), (".csv", pd.read_csv):
    fails(lambda: read(URL + extension, storage_options=HEADERS), urllib.error.HTTPError)
    if HAS_HTTPFS:
        fails(lambda: duckdb.sql(f"FROM '{URL}{extension}'").fetchall(), duckdb.Error)

# The other direction.
rng = np.random.default_rng(1)
frame = pd.DataFrame({"ID": rng.integers(-2**63, 2**63 - 1, 100_000), "X": rng.normal(size=100_000), "Name": rng.integers(0, 99, 100_000).astype(str)})
frame.to_parquet("pandas.parquet")
duckdb.sql("COPY (FROM 'pandas.parquet') TO 'duckdb.parquet'")
farm("exec", "p{0..2}", "type Row struct{ ID int64; X float64; Name string }; var rows []Row")
for file in "pandas.parquet", "duckdb.parquet":
    farm("scatter", "p{0..2}", "rows", file)
    farm("gather", "--out", "back.parquet", "p*", "rows")
    pd.testing.assert_frame_equal(pd.read_parquet("back.parquet"), frame, check_exact=True)
back = duckdb.read_parquet(f"{API}/export/gather/p%2A/rows.parquet" if HAS_HTTPFS else "back.parquet").df()
pd.testing.assert_frame_equal(back, frame, check_exact=True, check_dtype=False)

with urllib.request.urlopen(urllib.request.Request(f"{API}/export/gather/acct-1,acct-2/Rate.npy", headers=HEADERS)) as answer:
    same(np.load(io.BytesIO(answer.read())).tolist(), RATES[:2])
