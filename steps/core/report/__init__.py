"""Building blocks shared by all reports: verdicts, the HTML page layout, SVG charts and JUnit XML."""
