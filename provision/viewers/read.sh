# Prints three lines: the processor, the builds of the filter, and the roster. Variables: `file`, `programs`.
uname -m
for build in "/$programs"/*; do printf '%s ' "${build##*/}"; done
echo
if [ -f "$file" ]; then cat "$file"; fi
