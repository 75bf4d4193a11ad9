"""Applies the files of `migrations` that the database does not have yet, in one transaction."""

from pathlib import Path

from stores import transaction

with transaction() as cursor:
    cursor.execute("CREATE TABLE IF NOT EXISTS migrations (name text PRIMARY KEY)")
    for file in sorted(Path("migrations").glob("*.sql")):
        cursor.execute("INSERT INTO migrations VALUES (%s) ON CONFLICT DO NOTHING", [file.name])
        if cursor.rowcount:
            cursor.execute(file.read_text())
            print(f"applied {file.name}")
print("the database is up to date")
