name: Install Hoist
description: Installs a release of Hoist, and adds it to the PATH of the job
inputs:
  version:
    description: A number such as 0.2.0, or `latest`
    required: true
  releases:
    description: The address of the releases; by default that of the repository of this action
    required: false
runs:
  using: composite
  steps:
    - shell: sh
      env:
        HOIST_VERSION: ${{ inputs.version }}
        HOIST_RELEASES: ${{ inputs.releases }}
        REPOSITORY: ${{ github.action_repository }}
      run: |
        : "${HOIST_VERSION:?set the input version}"
        export HOIST_RELEASES="${HOIST_RELEASES:-${REPOSITORY:+$GITHUB_SERVER_URL/$REPOSITORY/releases}}"
        export HOIST_PREFIX="$RUNNER_TEMP/hoist"
        PATH=$HOIST_PREFIX/bin:$PATH sh "$GITHUB_ACTION_PATH/install.sh"
        echo "$HOIST_PREFIX/bin" >>"$GITHUB_PATH"
