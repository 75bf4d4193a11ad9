CREATE TABLE texts (
    id serial PRIMARY KEY,
    text text NOT NULL,
    words integer
);
