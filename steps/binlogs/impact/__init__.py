"""Works out what skipped transactions and excluded tables mean for the rest of a replay.

MySQL's applier finds columns by position and rows by key, and does not compare what it finds with the source. If the
copy differs from the source, it therefore writes wrong data without an error. `analysis` reads the transactions once
before the replay and follows the objects of both servers. Its result is a `script.Script`: the edits that make the
events fit the copy, and the conflicts that no edit resolves. `editor` applies those edits during the replay.
"""
