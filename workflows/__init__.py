"""The WorkflowTemplates and CronWorkflows of Tiphys, one per file, written with Hera.

Each module has a function `build()` that returns the Hera object. The object is named after the file.
"""
