"""What the commands share: clusters of Chorus and of its peers, repeats, tables and pages."""
