# Deletes what a machine must not keep when it has left its pool.
rm -rf /etc/hoist/pool-key /etc/hoist/operators.pem /etc/hoist/requests
