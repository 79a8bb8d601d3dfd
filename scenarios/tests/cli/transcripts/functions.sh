# The functions that the commands of a transcript can call.

steadfast() { "$PROGRAM" "$@"; }

# Writes the given files, followed by standard input, to `t.toml`.
compose() { cat "$@" - >t.toml; }

# Composes `t.toml`, and runs its first seed.
sweep() { compose "$@"; steadfast test t.toml --seeds 0..1 --shrink 0; }

# Prints the path of the first capsule that a sweep has written.
first_capsule() { LC_ALL=C ls capsules/*.json | head -n 1; }

# Runs the command that the report in a file gives to reproduce its failure.
reproduce() { steadfast replay $(sed -n '/reproduce with:$/{n;s/.* replay //p;q;}' "$1"); }
