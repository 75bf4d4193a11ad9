FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends redis-server \
    && rm -rf /var/lib/apt/lists/*
USER redis
EXPOSE 6379
# redis only wakes the workers, so it stores nothing.
CMD ["redis-server", "--bind", "* -::*", "--protected-mode", "no", "--save", ""]
