"""Accepts texts, and shows how many words the workers counted in them."""

from flask import Flask, abort, request

from stores import queue, transaction

app = Flask(__name__)
app.config["MAX_CONTENT_LENGTH"] = 100_000


@app.post("/texts")
def add():
    with transaction() as cursor:
        cursor.execute("INSERT INTO texts (text) VALUES (%s) RETURNING id", [request.form["text"]])
        (number,) = cursor.fetchone()
    queue.rpush("texts", number)
    return {"id": number}, 202


@app.get("/texts/<int:number>")
def show(number):
    with transaction() as cursor:
        cursor.execute("SELECT text, words FROM texts WHERE id = %s", [number])
        text, words = cursor.fetchone() or abort(404)
    return {"text": text, "words": words}


@app.get("/health")
def health():
    return "ok"
