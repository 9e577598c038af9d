using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>Messages that a Logger serves from elsewhere than its archive. Thread-safe; no call waits for the network.
/// </summary>
internal interface IOldMessages
{
    /// <summary>Whether it knows what it has. Until then, no message counts as gone.</summary>
    bool IsListed { get; }

    /// <summary>The topics of which it has messages, without their partitions.</summary>
    TopicInfo[] Topics { get; }

    /// <summary>The first offset that it has of a partition, and that after its last; null if it has none.</summary>
    (ulong First, ulong End)? RangeOf(ulong files, int partition);

    /// <summary>Makes sure where a partition begins, which <see cref="RangeOf"/> may not know yet.</summary>
    /// <param name="files">See <see cref="TopicInfo.Files"/>.</param>
    /// <param name="partition">Its number.</param>
    /// <param name="until">The first offset that the archive has.</param>
    /// <returns>Trimmed with the first offset, or Unavailable.</returns>
    OldPage FindFirst(ulong files, int partition, ulong until);

    /// <summary>Adds messages to a page.</summary>
    /// <param name="files">See <see cref="TopicInfo.Files"/>.</param>
    /// <param name="fetch">What is wanted.</param>
    /// <param name="until">The offset from which the archive has the messages again.</param>
    /// <param name="page">Empty, and at the offset of the fetch.</param>
    /// <param name="index">Rules out extents for a fetch with hints; null: nothing does.</param>
    OldPage Fill(ulong files, TopicFetch fetch, ulong until, PageBuilder page, KeyIndex? index);

    /// <summary>Describes an extent, which is readable only while a reader's download is here; null: unknown.</summary>
    SearchedExtent? Find(ExtentKey key);
}

/// <summary>The result of <see cref="IOldMessages.Fill"/>.</summary>
/// <param name="State">Ok if the page has advanced, and Unavailable if the messages exist but are not here yet.</param>
/// <param name="First">If they are trimmed: the next offset that it has.</param>
/// <param name="Download">When it ends, another attempt may succeed; null if waiting is not worthwhile.</param>
internal readonly record struct OldPage(
    TopicPage.Types.State State, ulong First = ulong.MaxValue, Task? Download = null)
{
    /// <summary>Whether the messages are unavailable because their copy is damaged.</summary>
    public bool IsDamaged { get; init; }
}
