"""Counts the words of new texts. Any number of workers can run."""

from stores import queue, transaction

while True:
    # The table lists the pending texts, so a worker that stops loses nothing.
    with transaction() as cursor:
        cursor.execute("SELECT id, text FROM texts WHERE words IS NULL FOR UPDATE SKIP LOCKED")
        for number, text in cursor.fetchall():
            cursor.execute("UPDATE texts SET words = %s WHERE id = %s", [len(text.split()), number])
            print(f"counted text {number}")
    queue.blpop("texts", timeout=5)
