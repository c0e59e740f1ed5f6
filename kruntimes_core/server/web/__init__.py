"""All HTML: the live page, and the templates and styles that reports share with it."""
