"""The groups of bench/wide, and how they are measured."""
