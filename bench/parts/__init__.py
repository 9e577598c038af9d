"""The measurements of the commands that have several."""
