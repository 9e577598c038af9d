using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>A byte of a segment's file.</summary>
/// <param name="Storage">The directory of the log.</param>
/// <param name="SegmentName">The name of the file.</param>
/// <param name="SegmentFirst">The first index of the segment.</param>
/// <param name="Position">The position in the file.</param>
internal sealed record LogPosition(IStorage Storage, string SegmentName, LogIndex SegmentFirst, long Position);
