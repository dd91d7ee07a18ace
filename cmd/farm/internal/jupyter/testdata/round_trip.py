"""The side of pandas and DuckDB in TestRoundTripsWithPython.

"write SEED..." creates a table for each seed in five formats, and a function that returns its rows.
"compare SEED..." checks the files that farm has made of them, and farm's messages.
"""
import datetime
import json
import pathlib
import random
import sys

import duckdb
import pandas as pd

ROWS = 12
NAMES = ["Amount (€)", "Population, total", "Population, female", "unit price", "größe", 'say "x"', "2024", "a/b", "%", "Name",
         "The share of the households that have answered every question of the survey (percent)", "x,y", "id", "when", "n", "Pay (£)", "z",
         "Pay ($)", "unit_price", "Unit-Price"]
SPELLINGS = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d %b %Y", "%B %d, %Y", "%Y-%m-%d %H:%M:%S", "%d-%m-%Y"]


class Column:
    """values are what pandas writes, go_type what a user would declare, and moments the meaning of spelled dates."""

    def __init__(self, values, dtype, go_type, moments=None):
        self.values, self.dtype, self.go_type, self.moments = values, dtype, go_type, moments


def columns(rnd):
    def some(make, last=None):
        return [make() for _ in range(ROWS - 1)] + [make() if last is None else last]

    def gaps(values):
        return [None if i % 5 == 1 else v for i, v in enumerate(values)]

    def dates(spelling):  # only the last one shows the order of day and month
        days = some(lambda: datetime.datetime(rnd.randint(1990, 2030), rnd.randint(1, 12), rnd.randint(1, 12)), datetime.datetime(2012, 4, 13))
        return Column([d.strftime(spelling) for d in days], "object", "time.Time", days)

    def choices():
        return ",".join(map(str, sorted(rnd.sample(range(1, 9), rnd.randint(1, 2)))))

    moments = some(lambda: datetime.datetime(rnd.randint(1850, 2030), rnd.randint(3, 12), rnd.randint(1, 28), rnd.randint(0, 23), 30), datetime.datetime(1885, 3, 1, 6))
    return [
        Column(some(lambda: rnd.choice(["250.0", "250.00", "3.10", "12"]), "007"), "object", "string"),
        Column(["1.1"] + some(lambda: f"{rnd.randint(1, 3)}.{rnd.randint(1, 12)}", "1.10")[1:], "object", "string"),
        Column(some(lambda: str(rnd.randint(1000, 9999)), f"{rnd.randint(1, 99)}E{rnd.randint(1, 9)}"), "object", "string"),
        Column(some(lambda: " ".join(str(rnd.randint(101, 499)) for _ in range(rnd.randint(1, 3))), "101 102"), "object", "string"),
        Column(some(choices, "2,3"), "object", "string"),
        Column(some(lambda: rnd.randint(1, 9) + rnd.choice([0.125, 0.375, 0.625])), "float64", "float64"),
        Column(some(lambda: float(rnd.randint(1, 99))), "float64", "float64"),
        Column(gaps(some(lambda: rnd.randint(1, 99) / 4)), "float64", rnd.choice(["float64", "*float64"])),
        Column(gaps(some(lambda: rnd.randint(-99, 99))), rnd.choice(["Int64", "float64"]), "*int"),
        Column(some(lambda: rnd.random() < 0.5), "bool", "bool"),
        Column(gaps(some(lambda: rnd.choice(["a, b", 'say "x"', "zwölf", "two\nlines"]))), "object", "string"),
        Column(moments, "datetime64[us]", "time.Time", moments),
        dates(rnd.choice(SPELLINGS)),
        dates(rnd.choice(["%d/%m/%Y", "%m/%d/%Y"])),
    ]


def table(seed):
    rnd = random.Random(seed)
    chosen = columns(rnd)
    rnd.shuffle(chosen)
    return dict(zip(rnd.sample(NAMES, len(chosen)), chosen))


def write(seed):
    t = table(seed)
    frame = pd.DataFrame({name: pd.Series(c.values, dtype=c.dtype) for name, c in t.items()})
    frame.to_csv(f"{seed}.csv", index=False)
    frame.to_json(f"{seed}.json", orient="records", date_format="iso")
    frame.to_json(f"{seed}.jsonl", orient="records", date_format="iso", lines=True)
    frame.to_excel(f"{seed}.xlsx", index=False)
    frame.to_parquet(f"{seed}.parquet")
    fields = "".join(f"F{i} {c.go_type} `{'column' if ',' in name else 'json'}:{json.dumps(name)}`\n" for i, (name, c) in enumerate(t.items()))
    source = 'import "time"\ntype Row struct {\n' + fields + "}\nfunc Same(r Row) Row { return r }\n"
    pathlib.Path(f"{seed}.go").write_text(source)
    pathlib.Path(f"{seed}.order").write_text("day-first" if any(c.values[-1] == "13/04/2012" for c in t.values()) else "month-first")


def equal(column, i, got):
    want = column.values[i]
    if want is None:
        return got is None or got == ""
    if column.moments and got != want:
        return isinstance(got, (str, datetime.datetime)) and pd.to_datetime(got, utc=True, errors="coerce") == pd.Timestamp(column.moments[i], tz="UTC")
    return got == want


def problems(seed, extension, way):
    t, result = table(seed), pathlib.Path(f"{seed}.{extension}.{way}.parquet")
    said = result.with_suffix(".txt").read_text()

    def is_named(name):  # a message that promises unchanged values excuses nothing
        promises = ["stay text", "the last load"]
        doubts = [line for line in said.splitlines() if not any(words in line for words in promises)]
        return any(json.dumps(name, ensure_ascii=False)[:50] in line for line in doubts)

    if not result.exists():
        # Only a declared type that cannot hold a missing value is a reason to stop.
        if way != "map" or not any(is_named(name) and c.go_type == "float64" and None in c.values for name, c in t.items()):
            yield f"no result: {said}"
        return
    got = duckdb.sql(f"from '{result}'").to_arrow_table()
    if got.num_rows != ROWS or got.num_columns != len(t):
        yield f"{got.num_rows} rows and {got.num_columns} columns"
        return
    if way != "map":
        if set(got.column_names) != set(t):
            yield f"the columns are {got.column_names}, not {list(t)}"
        else:
            got = got.select(list(t))  # objects of JSON can become maps, which sort their keys
    for (name, c), back in zip(t.items(), got.columns):
        wrong = [(c.values[i], value) for i, value in enumerate(back.to_pylist()) if not equal(c, i, value)]
        if wrong and not is_named(name):
            yield f"column {name!r}: {wrong[0][0]!r} came back as {wrong[0][1]!r}"
        has_fields = "json" not in extension or "2024" not in t  # a key with a digit first makes maps of the objects
        if way == "dates" and has_fields and c.values[-1] in ("13/04/2012", "04/13/2012") and not str(back.type).startswith("timestamp"):
            yield f"column {name!r} has the type {back.type} in spite of --dates"
        # A column of a Parquet file keeps its type, except that dates in text become times.
        stored = "timestamp[us, tz=UTC]" if c.moments else {"float64": "double", "Int64": "int64", "object": "string", "bool": "bool"}[c.dtype]
        if way == "load" and extension == "parquet" and str(back.type) != stored:
            yield f"column {name!r} has the type {back.type}, not {stored}"


def compare(seeds):
    duckdb.sql("set TimeZone = 'UTC'")
    found = [f"{seed}.{extension}, {way}: {problem}" for seed in seeds for extension in ["csv", "json", "jsonl", "xlsx", "parquet"]
             for way in ["map", "load", "dates"] for problem in problems(seed, extension, way)]
    sys.exit("\n".join(found) or None)


if sys.argv[1] == "write":
    for seed in sys.argv[2:]:
        write(seed)
else:
    compare(sys.argv[2:])
