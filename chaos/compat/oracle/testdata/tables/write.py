# Writes the tables of this folder. It needs pandas, pyarrow and openpyxl.
import decimal, os
import pandas as pd, pyarrow as pa, pyarrow.parquet as pq

for name, columns in {
    "plain": {"name": ["nut", "bolt"], "price": [0.5, 2], "stock": [True, False]},
    "gap": {"name": ["nut"], "price": [float("nan")]},
    "spaces": {"name": [" nut "], "price": [0.5]},
}.items():
    pd.DataFrame(columns).to_excel(name + ".xlsx", index=False)
    pq.write_table(pa.Table.from_pandas(pd.DataFrame(columns)).replace_schema_metadata(), name + ".parquet")

with pd.ExcelWriter("codes.xlsx") as book:
    pd.DataFrame({"code": [42]}).to_excel(book, index=False)
    book.sheets["Sheet1"]["A2"].number_format = "00000"

pq.write_table(pa.table({"amount": [decimal.Decimal("12345678901234567890.12")]}), "decimal.parquet")
pq.write_table(pa.table({"took": pa.array([90], pa.duration("s"))}), "duration.parquet")
pd.DataFrame({"at": [pd.Timestamp("2020-03-01 12:00", tz="Europe/Berlin")]}).to_parquet("zone.parquet")
pd.DataFrame({"n": [1, 2, 3, 4]}).iloc[[0, 1, 3]].to_parquet("index.parquet")
os.makedirs("year=2020", exist_ok=True)
pq.write_table(pa.table({"n": [1]}), "year=2020/part.parquet")
